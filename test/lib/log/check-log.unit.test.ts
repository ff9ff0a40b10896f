import { expect, it } from 'vitest';
import { checkLog, type LogFlaw } from '../../../src/lib/log/check-log.js';
import { FaultFileSystem } from '../../support/disk/fault-file-system.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { append, directory, idOf, numbered, openLog } from './harness.js';

/** Three segments with records of all lengths. */
async function filled(): Promise<FaultFileSystem> {
  const fs = new FaultFileSystem(1);
  const { log } = await openLog(fs, { segmentBytesTarget: 80_000 });
  for (let id = 0; id < 12; id++) await append(log, numbered(id, id % 3 === 0 ? 70_000 : 11 * id));
  await log.close();
  return fs;
}

async function check(fs: FaultFileSystem, wasClosed = true) {
  const flaws: LogFlaw[] = [];
  const whole: number[] = [];
  await checkLog({
    fs,
    directory,
    wasClosed,
    onFlaw: (flaw) => flaws.push(flaw),
    onRecord: (record, payload) => void (payload !== undefined && whole.push(idOf(record))),
  });
  return { flaws, whole };
}

const all = Array.from({ length: 12 }, (_, id) => id);

it('reads every record of an intact log', async () => {
  const fs = await filled();
  expect(fs.paths().length).toBeGreaterThan(2);
  expect(await check(fs)).toEqual({ flaws: [], whole: all });
});

it('tolerates a torn tail only if the log was not closed', async () => {
  const fs = await filled();
  const last = fs.paths().findLast((path) => path.endsWith('.log'))!;
  const file = (await fs.open(last, 'write'))!;
  await file.truncate((await file.size()) - 8);
  await file.close();
  expect(await check(fs, false)).toEqual({ flaws: [], whole: all.slice(0, -1) });
  expect((await check(fs, true)).flaws).toEqual([expect.objectContaining({ path: last, isLoss: true })]);
});

itRandom('detects any changed byte, and loses at most its record', 20, async (random) => {
  const fs = await filled();
  const path = random.pick(fs.paths().filter((each) => each.endsWith('.log')));
  let at = 0;
  fs.damage(path, (bytes) => {
    at = random.below(random.chance(0.5) ? 4200 : bytes.length);
    bytes[at]! ^= 1 << random.below(8);
  });
  const { flaws, whole } = await check(fs);
  expect(flaws.length + all.length - whole.length, `byte ${at} of ${path}`).toBeGreaterThan(0);
  expect(whole.length).toBeGreaterThanOrEqual(all.length - 1);
});
