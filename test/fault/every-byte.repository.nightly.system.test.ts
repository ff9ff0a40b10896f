// Corrupts single bytes of each file of a backup repository in turn. Outside `log/` and `large/` that costs nothing.
// Inside them it costs one blob, one page of rows, the entries of one node, or the one snapshot whose root it hits, and the
// restore names that.

import { mkdtemp, readdir, readFile, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect } from 'vitest';
import { openRepository } from '../../src/server/offline/backup/open-repository.js';
import { itRandom } from '../support/simulation/it-random.js';
import { copy } from './entries.js';
import { backUpThrice, check, noLoss, restoreNamingLosses } from './repositories.js';

const root = await mkdtemp(join(tmpdir(), 'cairn-every-byte-'));
afterAll(() => rm(root, { recursive: true }));
const [sound, harmed] = [join(root, 'sound'), join(root, 'harmed')];
const backedUp = await backUpThrice(() => openRepository(sound, true));

/** The bytes that one test changes, evenly spaced: the seed decides which. */
const changedCountMax = 24;
/** The log has the snapshots' own nodes and pages, so it gets this many tests. */
const logRoundsCount = 8;

async function expectSurvived(name: string): Promise<void> {
  const flaws: string[] = [];
  const onFlaw = (message: string) => void flaws.push(message);
  const repository = await openRepository(harmed, false, { onFlaw, onWarning: onFlaw });
  const outcomes = [];
  try {
    for (const number of [1, 2, 3]) outcomes.push(await restoreNamingLosses(repository, backedUp, number));
  } finally {
    for (const { message } of (await check(repository)).errors) flaws.push(message);
  }
  if (/^(meta\/|snapshots|CAIRN)/.test(name)) expect(flaws).not.toEqual([]);
  if (!/^(log|large)\//.test(name)) return expect(outcomes).toEqual([noLoss, noLoss, noLoss]);
  expect(outcomes.filter((outcome) => outcome === undefined).length).toBeLessThanOrEqual(1);
  for (const outcome of outcomes) {
    const [, listed = 1] = /listed (\d+) entries/.exec(outcome?.messages ?? '') ?? [];
    expect(outcome?.blobs.length ?? 0).toBeLessThanOrEqual(Number(listed));
  }
  if (outcomes.some((outcome) => outcome?.messages !== '')) expect(flaws).not.toEqual([]);
}

for (const name of (await readdir(sound, { recursive: true })).sort()) {
  const found = await stat(join(sound, name));
  // Nothing reads the content of these.
  if (!found.isFile() || found.size === 0 || /^reserve$|\/LOG(\.old)?$/.test(name)) continue;
  itRandom(`survives a corrupt byte in ${name}`, name.startsWith('log/') ? logRoundsCount : 1, async (random) => {
    const step = Math.ceil(found.size / changedCountMax);
    for (let at = random.below(step); at < found.size; at += step) {
      await copy(sound, harmed);
      const bytes = await readFile(join(harmed, name));
      bytes[at]! ^= 1 << random.below(8);
      await writeFile(join(harmed, name), bytes);
      await expectSurvived(name).catch((cause: unknown) => {
        throw new Error(`byte ${at}`, { cause });
      });
    }
  });
}
