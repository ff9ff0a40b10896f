// Checks archives against the system's tar, and their behavior on errors.

import { execFile } from 'node:child_process';
import { chmod, lstat, mkdtemp, opendir, readFile, readlink, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { archiveFilesAheadCountMax } from '../../../../src/api/http/tar-archive.js';
import { archiveItems } from '../../../../src/api/http/trees/tree-archive.js';
import { CairnError } from '../../../../src/base/errors.js';
import { memoryLimits } from '../../../../src/base/limits/memory.js';
import { storeLimits } from '../../../../src/base/limits/store.js';
import { comparePaths, type FileItem, type TreeItem } from '../../../../src/format/tree/tree-item.js';
import { WatchedStore } from '../../../support/servers/served.js';
import { streamMemory } from '../../../support/servers/stream-memory.js';
import { seededRandom } from '../../../support/simulation/random.js';

const random = seededRandom(7);
const never = new AbortController().signal;

let store: WatchedStore;
beforeEach(() => {
  store = new WatchedStore();
});
afterEach(() => {
  expect(store.openHandles).toBe(0);
  expect(store.misuses).toBe(0);
});

async function file(path: string, bytes: Uint8Array, flags: Partial<FileItem> = {}): Promise<FileItem> {
  const { digest } = await store.write(bytes);
  return { kind: 'file', path, digest, executable: false, readonly: false, ...flags };
}

async function* inOrder(items: readonly TreeItem[]): AsyncGenerator<TreeItem> {
  yield* items.toSorted((a, b) => comparePaths(a.path, b.path));
}

async function archived(items: readonly TreeItem[]): Promise<Buffer> {
  const pieces: Uint8Array[] = [];
  for await (const piece of archiveItems(store, inOrder(items), never, streamMemory())) pieces.push(piece);
  return Buffer.concat(pieces);
}

/** Extracts an archive with tar, and returns each path's type, mode, time, and content or target. */
async function extracted(archive: Buffer): Promise<Map<string, string>> {
  const directory = await mkdtemp(join(tmpdir(), 'cairn-tar-'));
  try {
    await writeFile(join(directory, 'archive.tar'), archive);
    const into = await mkdtemp(join(directory, 'out-'));
    const { stderr } = await promisify(execFile)('tar', ['-xpf', join(directory, 'archive.tar'), '-C', into]);
    expect(stderr.replaceAll(/^.* time stamp .*\n/gm, '')).toBe('');
    const found = new Map<string, string>();
    // A recursive `readdir` would follow links.
    for (const entry of await Array.fromAsync(await opendir(into, { recursive: true }))) {
      const path = join(entry.parentPath, entry.name);
      const { mode, mtimeMs } = await lstat(path);
      const name = path.slice(into.length + 1);
      if (entry.isSymbolicLink()) found.set(name, `link ${await readlink(path)}`);
      else if (entry.isDirectory()) found.set(name, 'directory');
      else {
        const content = (await readFile(path)).toString('latin1');
        found.set(name, `${(mode & 0o777).toString(8)} ${mtimeMs} ${content}`);
      }
      if (entry.isDirectory()) await chmod(path, 0o755);
    }
    return found;
  } finally {
    await rm(directory, { recursive: true, force: true });
  }
}

const odd = 'ü/\u{1f600} "x"\n.txt';
const long = `${'d'.repeat(90)}/${'e'.repeat(200)}/${'f'.repeat(255)}`;
const umlauts = 'ä'.repeat(127);

async function everything(): Promise<TreeItem[]> {
  const text = (value: string) => Buffer.from(value);
  return [
    await file('a', text('plain')),
    await file('empty', text('')),
    await file('run', text('#!'), { executable: true }),
    await file('kept', text('kept'), { readonly: true }),
    await file('dated', text('dated'), { modifiedAt: 1_577_934_245_678 }),
    await file('old', text('old'), { modifiedAt: -1 }),
    await file('future', text('future'), { modifiedAt: 2 ** 32 * 1000 }),
    await file('kept-run', text('both'), { readonly: true, executable: true }),
    await file('block', random.bytes(512)),
    await file(odd, text('odd')),
    await file(long, text('long')),
    await file(umlauts, text('umlauts')),
    await file('d/e/f/g', text('deep')),
    await file('large', random.bytes(3_000_000)),
    { kind: 'directory', path: 'nothing' },
    { kind: 'directory', path: `${'n'.repeat(150)}` },
    { kind: 'directory', path: `o/${'n'.repeat(255)}` },
    { kind: 'symlink', path: 'link', target: 'd/e' },
    { kind: 'symlink', path: 'd/up', target: `../${long}` },
    { kind: 'symlink', path: 'd/ümlaut', target: '../ü' },
    { kind: 'symlink', path: 'dangling', target: 'no/such' },
  ];
}

describe('an archive', () => {
  it('extracts to the original tree', async () => {
    const items = await everything();
    const want = new Map<string, string>();
    for (const item of items) {
      const names = item.path.split('/');
      for (let i = 1; i < names.length; i++) want.set(names.slice(0, i).join('/'), 'directory');
      if (item.kind === 'symlink') want.set(item.path, `link ${item.target}`);
      if (item.kind === 'directory') want.set(item.path, 'directory');
      if (item.kind !== 'file') continue;
      const mode = 0o444 | (item.readonly ? 0 : 0o200) | (item.executable ? 0o111 : 0);
      const handle = (await store.open(item.digest.hash))!;
      const pieces: Uint8Array[] = [];
      for (let start = 0; start < item.digest.size; start += storeLimits.readBytesMax) {
        pieces.push(await handle.read({ start, end: Math.min(start + storeLimits.readBytesMax, item.digest.size) }));
      }
      await handle.close();
      const time = Math.floor((item.modifiedAt ?? 0) / 1000) * 1000;
      want.set(item.path, `${mode.toString(8)} ${time} ${Buffer.concat(pieces).toString('latin1')}`);
    }
    const found = await extracted(await archived(items));
    expect([...found.keys()].sort()).toEqual([...want.keys()].sort());
    for (const [path, what] of want) expect(found.get(path) === what, path).toBe(true);
  });

  it('has the same bytes every time', async () => {
    const items = await everything();
    expect((await archived(items)).equals(await archived(items))).toBe(true);
  });

  it('of an empty tree is empty', async () => {
    expect(await archived([])).toEqual(Buffer.alloc(1024));
    expect((await extracted(await archived([]))).size).toBe(0);
  });
});

describe('an archive that cannot be finished', () => {
  it('fails when a blob is gone, or has another size', async () => {
    const gone = await file('b', random.bytes(100));
    await store.delete([gone.digest.hash]);
    const items = [await file('a', random.bytes(100)), gone, await file('c', random.bytes(100))];
    await expect(archived(items)).rejects.toMatchObject({ reason: 'content_lost' });
    const kept = await file('b', random.bytes(100));
    const claimed = { ...kept, digest: { ...kept.digest, size: 99 } };
    await expect(archived([claimed])).rejects.toMatchObject({ reason: 'content_lost' });
  });

  it('fails with a damaged blob, at its beginning or later', async () => {
    for (const failing of [1, 3, 6]) {
      let reads = 0;
      store.beforeRead = () => {
        if (++reads === failing) throw new CairnError('corrupt', 'damaged');
      };
      const items = [await file('a', random.bytes(100)), await file('b', random.bytes(3_000_000))];
      await expect(archived(items)).rejects.toMatchObject({ code: 'corrupt' });
    }
  });

  it('fails if listing the entries fails', async () => {
    const some = await file('a', random.bytes(100));
    const items = (async function* () {
      yield some;
      throw new CairnError('invalid_argument', 'no tree');
    })();
    const reading = archiveItems(store, items, never, streamMemory()).next();
    await expect(reading).rejects.toMatchObject({ code: 'invalid_argument' });
  });

  it('is canceled by the signal, in the middle of a file', async () => {
    const abort = new AbortController();
    const items = [await file('a', random.bytes(5_000_000)), await file('b', random.bytes(100))];
    const archive = archiveItems(store, inOrder(items), abort.signal, streamMemory());
    await archive.next();
    abort.abort();
    const rest = (async () => {
      for await (const _ of archive);
    })();
    await expect(rest).rejects.toMatchObject({ code: 'canceled' });
  });

  it('closes everything when it is abandoned', async () => {
    const items: TreeItem[] = [];
    for (let i = 0; i < 100; i++) items.push(await file(`${i}`, random.bytes(100_000)));
    const source = inOrder(items);
    const archive = archiveItems(store, source, never, streamMemory());
    await archive.next();
    await archive.next();
    expect(store.openHandles).toBeGreaterThan(0);
    expect(store.openHandles).toBeLessThanOrEqual(archiveFilesAheadCountMax);
    await archive.return();
    expect(store.openHandles).toBe(0);
    expect((await source.next()).done).toBe(true);
  });
});

it('applies backpressure, and prefetches a bounded number of files', async () => {
  const items: TreeItem[] = [];
  for (let i = 0; i < 100; i++) items.push(await file(`${i}`, random.bytes(i === 0 ? 20_000_000 : 200_000)));
  let bytesRead = 0;
  store.onRead = ({ start, end }) => {
    bytesRead += end - start;
  };
  const archive = archiveItems(store, inOrder(items), never, streamMemory());
  await archive.next();
  await new Promise((resolve) => setTimeout(resolve, 50));
  expect(bytesRead).toBeLessThan(
    archiveFilesAheadCountMax * memoryLimits.firstReadBytes + 2 * storeLimits.readBytesMax,
  );
  await archive.return();
});
