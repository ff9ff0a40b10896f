import {
  mkdtempSync,
  readdirSync,
  readFileSync,
  rmSync,
  statSync,
  symlinkSync,
  truncateSync,
  writeFileSync,
} from 'node:fs';
import { type FileHandle, open as openFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { errorCode } from '../../../src/base/errors.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import { LevelDb, type LevelDbOptions } from '../../../src/lib/leveldb/level-db.js';
import { LevelDisk, type LevelFault } from '../../support/metadata/failing-level.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { ManualClock } from '../../support/time/manual-clock.js';

let directory: string;
let disk: LevelDisk;
let clock: ManualClock;

beforeEach(() => {
  directory = join(mkdtempSync(join(tmpdir(), 'cairn-level-')), 'db');
  disk = new LevelDisk();
  clock = new ManualClock();
});
afterEach(() => rmSync(join(directory, '..'), { recursive: true }));

const open = (options: LevelDbOptions = {}) =>
  LevelDb.open(directory, 'the rows', { clock, create: disk.create, ...options });
const put = (db: LevelDb, key: string, value: string) => db.write((set) => set(Buffer.from(key), Buffer.from(value)));
const codeOf = (work: Promise<unknown>) => work.then(() => 'ok', errorCode);

function failOnce(fault: LevelFault): void {
  disk.inject = () => {
    disk.inject = () => undefined;
    return fault;
  };
}

async function contents(db: LevelDb): Promise<string> {
  const rows = await db.list({ gte: new Uint8Array(0) }, 1000);
  return rows.map(([key, value]) => `${Buffer.from(key)}=${Buffer.from(value)}`).join(' ');
}

async function restarted(db: LevelDb): Promise<string> {
  await db.close();
  const again = await open();
  const found = await contents(again);
  await again.close();
  return found;
}

const faults: readonly LevelFault[] = ['torn', 'whole', 'background'];

describe.each(faults)('a write that fails, %s,', (fault) => {
  it('succeeds on retry after one failure, and loses no later write', async () => {
    const makeSpace = vi.fn(async () => {});
    const db = await open({ makeSpace });
    await put(db, 'a', '1');
    failOnce(fault);
    await Promise.all([put(db, 'b', '2'), put(db, 'c', '3')]);
    expect(makeSpace).toHaveBeenCalledTimes(1);
    expect(await contents(db)).toBe('a=1 b=2 c=3');
    expect(await restarted(db)).toBe('a=1 b=2 c=3');
  });

  it('leaves no trace when it is refused, and the next write succeeds', async () => {
    const db = await open();
    await put(db, 'a', '1');
    disk.inject = () => fault;
    expect(await codeOf(put(db, 'a', '2'))).toBe('no_space');
    expect(await codeOf(put(db, 'b', '2'))).toBe('no_space');
    expect(await contents(db)).toBe('a=1');
    disk.inject = () => undefined;
    clock.advance(storeLimits.diskRetryMilliseconds);
    await put(db, 'c', '3');
    expect(await contents(db)).toBe('a=1 c=3');
    expect(await restarted(db)).toBe('a=1 c=3');
  });
});

describe('a database whose write has failed', () => {
  it('recovers by itself and reports it', async () => {
    const onTrouble = vi.fn();
    const db = await open({ onTrouble });
    disk.inject = () => 'torn';
    await codeOf(put(db, 'a', '1'));
    expect(onTrouble).toHaveBeenLastCalledWith(expect.objectContaining({ code: 'no_space' }));
    disk.inject = () => undefined;
    clock.advance(storeLimits.diskRetryMilliseconds);
    await expect.poll(() => onTrouble).toHaveBeenLastCalledWith(undefined);
    await db.close();
  });

  it.each([
    { system: 'EMFILE', code: 'overloaded' },
    { system: 'EACCES', code: 'storage' },
  ])('does not take $system for a full disk', async ({ system, code }) => {
    const [makeSpace, onTrouble] = [vi.fn(async () => {}), vi.fn()];
    const db = await open({ makeSpace, onTrouble });
    disk.code = system;
    failOnce('background');
    await put(db, 'a', '1');
    expect(onTrouble.mock.calls).toEqual([[expect.objectContaining({ code })], [undefined]]);
    expect(makeSpace).not.toHaveBeenCalled();
    await db.close();
  });

  it('serves reads again once there is space, after a failed reopen', async () => {
    const db = await open();
    await put(db, 'a', '1');
    disk.inject = () => 'torn';
    disk.isFull = true;
    expect(await codeOf(put(db, 'b', '2'))).toBe('no_space');
    expect(await codeOf(contents(db))).toBe('no_space');
    disk.isFull = false;
    disk.inject = () => undefined;
    clock.advance(storeLimits.diskRetryMilliseconds);
    await put(db, 'c', '3');
    expect(await restarted(db)).toBe('a=1 c=3');
  });

  it('waits for open cursors and snapshots before it reopens', async () => {
    const db = await open();
    await db.write((set) => {
      for (const key of 'abc') set(Buffer.from(key), Buffer.from('1'));
    });
    const cursor = db.cursor({ gte: new Uint8Array(0) });
    await cursor.next(1);
    failOnce('torn');
    const written = put(db, 'd', '1');
    expect((await cursor.next(10)).map(([key]) => String(Buffer.from(key)))).toEqual(['b', 'c']);
    expect(disk.openings).toBe(1);
    await cursor.close();
    await written;
    expect(disk.openings).toBe(2);
    await db.close();
  });

  it('refuses writes after losing an acknowledged one', async () => {
    const db = await open();
    await put(db, 'a', '1');
    await put(db, 'a', '2');
    disk.inject = () => 'torn';
    disk.forgets = true;
    expect(await codeOf(put(db, 'b', '1'))).toBe('corrupt');
    disk.inject = () => undefined;
    clock.advance(storeLimits.diskRetryMilliseconds);
    expect(await codeOf(put(db, 'c', '1'))).toBe('corrupt');
    expect(await codeOf(contents(db))).toBe('corrupt');
    await db.close();
  });
});

it.each([
  { what: 'its only log', logsCount: 1 },
  { what: 'the older of two logs', logsCount: 2 },
  { what: 'the newer of two logs', logsCount: 2, skipped: '000099.log' },
])('keeps the writes that LevelDB skips when it cannot read $what', async ({ logsCount, skipped }) => {
  const logOf = () => join(directory, readdirSync(directory).find((name) => name.endsWith('.log'))!);
  let db = await open();
  await put(db, 'gone', '1');
  await db.close();
  db = await open();
  await put(db, 'a', '1');
  await db.write((set) => set(Buffer.from('gone'), undefined));
  await put(db, 'b', '1');
  const [log, boundary] = [logOf(), statSync(logOf()).size];
  await put(db, 'a', '2');
  await db.close();
  if (logsCount === 2) {
    writeFileSync(join(directory, '000099.log'), readFileSync(log).subarray(boundary));
    truncateSync(log, boundary);
  }
  const create = (path: string) => {
    // A link to itself is listed, but does not open.
    const link = skipped === undefined ? log : join(directory, skipped);
    rmSync(link);
    symlinkSync(link, link);
    return disk.create(path);
  };
  db = await open({ create });
  expect(await contents(db)).toBe('a=2 b=1');
  expect(await restarted(db)).toBe('a=2 b=1');
});

it('keeps the writes of a skipped log although a later flush has recorded their sequence number', async () => {
  let db = await open({ writeBufferBytes: 1 << 16 });
  await put(db, 'large', 'x'.repeat(1 << 22));
  // This write begins a new log, and the flush of the old one ends after it.
  await put(db, 'small', '1');
  const logs = () => readdirSync(directory).filter((name) => name.endsWith('.log'));
  await expect.poll(logs).toHaveLength(1);
  await db.close();
  const create = (path: string) => {
    rmSync(join(directory, logs()[0]!));
    return disk.create(path);
  };
  db = await open({ create });
  expect(`${Buffer.from(db.getNow(Buffer.from('small')) ?? [])}`).toBe('1');
  await db.close();
});

itRandom('holds exactly the acknowledged writes, whatever fails', 2, async (random) => {
  const oracle = new Map<string, string>();
  const expected = () =>
    [...oracle]
      .sort()
      .map(([key, value]) => `${key}=${value}`)
      .join(' ');
  let db = await open();
  disk.inject = () => (random.chance(0.15) ? random.pick(faults) : undefined);
  for (let step = 0; step < 40; step++) {
    const changes = Array.from({ length: random.between(1, 5) }, () => ({
      key: random.pick([...'abcdefgh']),
      value: random.chance(0.3) ? undefined : `${step}`,
    }));
    disk.isFull = random.chance(0.1);
    const written = await codeOf(
      db.write((set) => {
        for (const { key, value } of changes)
          set(Buffer.from(key), value === undefined ? undefined : Buffer.from(value));
      }),
    );
    disk.isFull = false;
    if (written === 'ok') {
      for (const { key, value } of changes) value === undefined ? oracle.delete(key) : oracle.set(key, value);
    }
    if (random.chance(0.5)) clock.advance(storeLimits.diskRetryMilliseconds);
    const found = await contents(db).catch(errorCode);
    if (found !== 'no_space') expect(found, `step ${step}`).toBe(expected());
  }
  disk.inject = () => undefined;
  clock.advance(storeLimits.diskRetryMilliseconds);
  await db.write(() => {});
  await db.close();
  db = await open();
  expect(await contents(db)).toBe(expected());
  await db.close();
  rmSync(directory, { recursive: true });
});

it("flushes the drive's cache after each write on macOS, and refuses writes once that has failed", async () => {
  onTestFinished(() => void vi.restoreAllMocks());
  const handle = await openFile(tmpdir());
  await handle.close();
  const sync = vi.spyOn(Object.getPrototypeOf(handle) as FileHandle, 'sync');
  vi.spyOn(process, 'platform', 'get').mockReturnValue('darwin');
  const db = await open();
  await put(db, 'a', '1');
  expect(sync).toHaveBeenCalledTimes(1);
  sync.mockRejectedValueOnce(new Error('I/O error'));
  expect([await codeOf(put(db, 'b', '2')), await codeOf(put(db, 'c', '3'))]).toEqual(['storage', 'storage']);
  expect(await restarted(db)).toBe('a=1 b=2');
});
