import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import type { FileStats } from '../../../src/client/local/file-stats.js';
import { StatCache, type StatCacheEntry, statCachePath, writeStatCache } from '../../../src/client/sync/stat-cache.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { seededRandom } from '../../support/simulation/random.js';

const directory = '/some/directory';
let folder: string;
let file: string;

beforeEach(() => {
  folder = mkdtempSync(join(tmpdir(), 'cairn-memory-'));
  file = join(folder, 'deep', 'memory');
});

afterEach(() => rmSync(folder, { recursive: true, force: true }));

function stats(changes: Partial<FileStats> = {}): FileStats {
  const old = 1_700_000_000_000.25;
  return {
    size: 3,
    mtime: old,
    ctime: old,
    inode: 2 ** 63,
    device: 5,
    executable: false,
    readonly: false,
    ...changes,
  };
}

function entry(path: string, changes: Partial<FileStats> = {}): StatCacheEntry {
  const { executable, readonly } = stats(changes);
  return {
    item: { kind: 'file', path, digest: digestBlob(Buffer.from(path)), executable, readonly },
    stats: stats({ ...changes, size: Buffer.byteLength(path) }),
    isReliable: true,
  };
}

const unread = { stats: undefined, isReliable: false };

const tree = digestBlob(Buffer.from('tree')).hash;
const entries: readonly StatCacheEntry[] = [
  entry('a'),
  { item: { kind: 'directory', path: 'b' }, ...unread },
  entry('c', { executable: true }),
  { item: { kind: 'symlink', path: 'c-link', target: '../é' }, ...unread },
  entry('d/é\u{1f600}', { readonly: true, mtime: -5 }),
  { ...entry('d/written to'), ...unread },
  { ...entry('d/young'), isReliable: false },
  { item: { kind: 'symlink', path: 'e', target: 'x' }, ...unread },
];

const write = (all = entries) => writeStatCache(file, { directory, tree, entries: all });

describe('StatCache', () => {
  it('returns the cached entries in order, and the remaining ones', () => {
    write();
    const memory = StatCache.read(file, directory)!;
    expect([memory.count, memory.tree]).toEqual([entries.length, tree]);
    expect(entries.map(({ item }) => memory.entry(memory.find(item.path)!))).toEqual(entries);
    const another = StatCache.read(file, directory)!;
    expect(another.find('0')).toBeUndefined();
    expect(another.find('b0')).toBeUndefined();
    expect(another.find('c-link')).toBe(3);
    expect([...another.rest()]).toEqual([4, 5, 6, 7]);
    expect(another.find('e')).toBeUndefined();
    write([]);
    expect(StatCache.read(file, directory)!.count).toBe(0);
  });

  it('is ignored if it is missing, damaged or for another directory', () => {
    expect(StatCache.read(file, directory)).toBeUndefined();
    write();
    expect(StatCache.read(file, '/some/other')).toBeUndefined();
    const good = readFileSync(file);
    const random = seededRandom(3);
    for (let i = 0; i < good.length; i++) {
      const bad = Buffer.from(good);
      bad[i]! ^= 1 + random.below(255);
      writeFileSync(file, bad);
      expect(StatCache.read(file, directory), `byte ${i}`).toBeUndefined();
    }
    for (const length of [0, 1, 127, 128, 129, good.length - 1]) {
      writeFileSync(file, good.subarray(0, length));
      expect(StatCache.read(file, directory), `${length} bytes`).toBeUndefined();
    }
    writeFileSync(file, Buffer.concat([good, good]));
    expect(StatCache.read(file, directory)).toBeUndefined();
    writeFileSync(file, good);
    expect(StatCache.read(file, directory)).toBeDefined();
  });

  it('detects every kind of change', () => {
    const good = entry('file');
    const link: StatCacheEntry = { item: { kind: 'symlink', path: 'link', target: 'x' }, ...unread };
    write([good, link, { ...good, isReliable: false }]);
    const memory = StatCache.read(file, directory)!;
    const known = good.stats!;
    const same = (stats: FileStats) => memory.isSameFile(0, stats);
    expect(same(known)).toBe(true);
    const changes: Partial<FileStats>[] = [
      { size: 5 },
      { mtime: 1 },
      { ctime: 1 },
      { inode: 1 },
      { device: 1 },
      { executable: true },
      { readonly: true },
    ];
    for (const change of changes) expect(same({ ...known, ...change }), String(Object.keys(change))).toBe(false);
    expect(memory.isUnchanged(0, { kind: 'file', path: 'file' })).toBe(true);
    expect(memory.isUnchanged(0, { kind: 'directory', path: 'file' })).toBe(false);
    expect(memory.isUnchanged(1, { kind: 'symlink', path: 'link', target: 'x' })).toBe(true);
    expect(memory.isUnchanged(1, { kind: 'symlink', path: 'link', target: 'y' })).toBe(false);
    expect([memory.isSameFile(2, known), memory.isReliable(2), memory.isReliable(0)]).toEqual([true, false, true]);
  });

  it('has one file per directory in the user’s cache', () => {
    expect(statCachePath('/a', { XDG_CACHE_HOME: '/cache' })).toMatch(/^\/cache\/cairn\/sync\/[0-9a-f]{64}\.memory$/);
    expect(statCachePath('/a', { XDG_CACHE_HOME: '/cache' })).not.toBe(
      statCachePath('/b', { XDG_CACHE_HOME: '/cache' }),
    );
    expect(statCachePath('/a', { XDG_CACHE_HOME: 'relative' })).toMatch(/\/\.cache\/cairn\//);
  });
});
