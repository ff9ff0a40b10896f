import { cp, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, expect, it, vi } from 'vitest';
import { connect } from '../../../src/client/client.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import {
  CheckedTables,
  findDamagedTable,
  tableCheckMilliseconds,
  tableRecheckMilliseconds,
} from '../../../src/store/trust/checked-tables.js';
import { serveDirectory } from '../../support/disk/full-store.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const root = await mkdtemp(join(tmpdir(), 'cairn-tables-'));
const data = join(root, 'data');
await serveDirectory(data, async (url) => {
  const files = new FileClient({ addresses: [url], retryCount: 0 });
  await files.uploadBatch(Array.from({ length: 200 }, (_, i) => ({ name: `file ${i}`, content: Buffer.from([i]) })));
  files.close();
});
// LevelDB turns its log into a table when it is reopened.
await serveDirectory(data, async () => {});
const meta = join(data, 'meta');
const table = join(meta, (await readdir(meta)).find((name) => name.endsWith('.ldb'))!);
const sound = await readFile(table);
afterAll(() => rm(root, { recursive: true }));

async function damage(path: string): Promise<void> {
  const bytes = Buffer.from(sound);
  // Rows of files, which the server does not read at startup.
  bytes[Math.floor(bytes.length * 0.75)]! ^= 1;
  await writeFile(path, bytes);
}

it('detects a damaged table once a day, and tolerates one that is being written', async () => {
  const copy = join(root, 'meta');
  await cp(meta, copy, { recursive: true });
  const path = join(copy, table.slice(meta.length + 1));
  const clock = new ManualClock();
  const tables = new CheckedTables({ clock, directories: async () => [copy] });
  const rest = vi.fn(async () => {});
  await tables.refuseDamaged(rest);
  expect(rest).toHaveBeenCalledTimes((await readdir(copy)).filter((name) => name.endsWith('.ldb')).length);
  await damage(path);
  await tables.refuseDamaged(rest);

  clock.advance(tableCheckMilliseconds);
  const written = tables.refuseDamaged(rest);
  await expect.poll(() => clock.waiting).toBe(1);
  await writeFile(path, sound);
  clock.advance(tableRecheckMilliseconds);
  await written;

  await damage(path);
  clock.advance(tableCheckMilliseconds);
  const refused = expect(tables.refuseDamaged(rest)).rejects.toMatchObject({ code: 'corrupt' });
  await expect.poll(() => clock.waiting).toBe(1);
  clock.advance(tableRecheckMilliseconds);
  await refused;
});

it('ignores a table that a crash has left unfinished', async () => {
  await writeFile(join(meta, '000999.ldb'), sound.subarray(0, 100));
  expect(await findDamagedTable(meta)).toBeUndefined();
  await rm(join(meta, '000999.ldb'));
});

it('starts on a damaged table only once the operator accepts it, and then keeps all chunks', async () => {
  await damage(table);
  await expect(serveDirectory(data, async () => {})).rejects.toMatchObject({ code: 'corrupt' });
  expect((await runCairn(['fsck', '--data', data, '--cut-metadata'])).stdout).toContain('the server now starts');
  await serveDirectory(data, async (url) => {
    const client = connect(url);
    const collecting = (await client.retention()).collect({ trustMetadata: true });
    await expect(collecting.next().then(() => collecting.next())).rejects.toMatchObject({ code: 'corrupt' });
    client.close();
  });
});
