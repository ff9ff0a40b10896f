// Runs on databases written by LevelDB itself, with tables and logs of several blocks.

import { cp, readdir, readFile, truncate, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { beforeAll, expect, it } from 'vitest';
import { LevelDb } from '../../../src/lib/leveldb/level-db.js';
import { checkLevelFiles, cutChanges, damagedChanges, tablesIn } from '../../../src/lib/leveldb/level-files.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { seededRandom } from '../../support/simulation/random.js';

const root = suiteDirectory('level-files');
let sound: string;

async function fill(directory: string, rounds: number): Promise<void> {
  const random = seededRandom(rounds);
  const db = await LevelDb.open(directory, 'test');
  for (let round = 0; round < rounds; round++) {
    await db.write((set) => {
      for (let i = 0; i < 200; i++) {
        // Partly compressible.
        const value = random.chance(0.5) ? Buffer.alloc(200, `${i} `) : random.bytes(200);
        set(Buffer.from(`key ${random.below(5000)}`), value);
      }
    });
  }
  await db.close();
}

beforeAll(async () => {
  sound = join(root, 'sound');
  // Reopening converts the log into a table.
  await fill(sound, 5);
  await fill(sound, 3);
});

it('accepts the files that LevelDB has written', async () => {
  const names = (await readdir(sound)).map((name) => name.replace(/\d+/, ''));
  expect(names).toEqual(expect.arrayContaining(['.ldb', '.log', 'MANIFEST-', 'CURRENT']));
  for (const wasClosed of [true, false]) expect(await checkLevelFiles(sound, wasClosed)).toEqual([]);
});

itRandom('detects any changed byte', 50, async (random) => {
  const names = (await readdir(sound)).filter((name) => !/^LO/.test(name));
  const path = join(sound, random.pick(names));
  const bytes = await readFile(path);
  // The ends of files have the most structure.
  const at = random.chance(0.3) ? Math.max(0, bytes.length - 1 - random.below(60)) : random.below(bytes.length);
  const changed = Buffer.from(bytes);
  changed[at]! ^= 1 << random.below(8);
  await writeFile(path, changed);
  const flaws = await checkLevelFiles(sound, true);
  await writeFile(path, bytes);
  expect(
    flaws.map((flaw) => flaw.path),
    `${path} at ${at}`,
  ).toEqual([path]);
});

it('ignores the files that LevelDB would not read', async () => {
  const stray = join(root, 'stray');
  await cp(sound, stray, { recursive: true });
  for (const name of ['._000016.log', '._000005.ldb', '000900.ldb', '000001.log', 'MANIFEST-000001'])
    await writeFile(join(stray, name), 'unfinished', { flag: 'wx' });
  expect(await checkLevelFiles(stray, true)).toEqual([]);
  expect(await tablesIn(stray)).not.toContain(join(stray, '._000005.ldb'));
});

it('tolerates a torn last write, but reports damage before later writes', async () => {
  const killed = join(root, 'killed');
  await cp(sound, killed, { recursive: true });
  const log = join(killed, (await readdir(killed)).find((name) => name.endsWith('.log'))!);
  const bytes = await readFile(log);
  await truncate(log, bytes.length - 10);
  expect(await checkLevelFiles(killed, false)).toEqual([]);
  expect(await checkLevelFiles(killed, true)).toHaveLength(1);
  bytes[100]! ^= 1;
  await writeFile(log, bytes);
  const flaw = { path: log, what: 'its record at 0 is damaged', at: 0 };
  expect(await checkLevelFiles(killed, false)).toEqual([flaw]);
  expect(await damagedChanges(killed)).toEqual(flaw);
});

it('refuses a database with a damaged log until the log is truncated', async () => {
  const damaged = join(root, 'damaged');
  const write = (db: LevelDb, number: number) => db.write((set) => set(Buffer.from('key'), Buffer.of(number)));
  const open = () => LevelDb.open(damaged, 'the rows');
  const first = await open();
  for (let number = 1; number <= 9; number++) await write(first, number);
  await first.close();
  const log = join(damaged, (await readdir(damaged)).find((name) => name.endsWith('.log'))!);
  const bytes = await readFile(log);
  bytes[Math.floor((bytes.length * 5.5) / 9)]! ^= 1;
  await writeFile(log, bytes);
  await expect(open()).rejects.toMatchObject({ code: 'corrupt', message: expect.stringContaining('.log') });
  await cutChanges(damaged);
  const again = await open();
  expect(await again.getMany([Buffer.from('key')])).toEqual([Buffer.of(5)]);
  await again.close();
});
