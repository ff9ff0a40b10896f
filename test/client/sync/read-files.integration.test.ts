import { execFileSync } from 'node:child_process';
import {
  appendFileSync,
  chmodSync,
  existsSync,
  mkdtempSync,
  readFileSync,
  rmSync,
  symlinkSync,
  writeFileSync,
} from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fromBinary } from '@bufbuild/protobuf';
import { afterEach, beforeEach, describe, expect, it } from 'vitest';
import { clientLimits } from '../../../src/base/limits/client.js';
import { envelopeHeadBytes } from '../../../src/base/network/envelope.js';
import { statFile } from '../../../src/client/local/file-stats.js';
import { readFiles } from '../../../src/client/sync/read-files.js';
import { fileMarks, type ReadResult } from '../../../src/client/sync/read-result.js';
import { BatchWriteRequestSchema } from '../../../src/gen/cairn/v1/blob_service_pb.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { seededRandom } from '../../support/simulation/random.js';

let directory: string;

beforeEach(() => {
  directory = mkdtempSync(join(tmpdir(), 'cairn-sync-worker-'));
});

afterEach(() => rmSync(directory, { recursive: true, force: true }));

function file(name: string, bytes: Uint8Array): string {
  const path = join(directory, name);
  writeFileSync(path, bytes);
  return path;
}

const read = (paths: readonly string[], buffer?: ArrayBuffer) => readFiles({ paths: paths.join('\0'), buffer });

const hashAt = ({ hashes }: ReadResult, i: number) => hashes.subarray(32 * i, 32 * i + 32);

const dataIn = ({ envelope }: ReadResult) =>
  fromBinary(BatchWriteRequestSchema, envelope.subarray(envelopeHeadBytes)).items.map(({ data }) => data);

/** Files of these sizes. */
function files(sizes: readonly number[]): { readonly contents: readonly Uint8Array[]; readonly paths: string[] } {
  const contents = sizes.map((size, i) => seededRandom(size + i).bytes(size));
  return { contents, paths: contents.map((bytes, i) => file(`${i}`, bytes)) };
}

describe('readFiles', () => {
  it('returns digests, sizes, times and modes, and packs small files', async () => {
    const { contents, paths } = files([10, 0, 900, 65_536, 65_537, 300_000]);
    chmodSync(paths[2]!, 0o555);
    const result = await read(paths);
    expect([result.count, result.failures.size]).toEqual([6, 0]);
    for (const [i, bytes] of contents.entries()) {
      expect(hashAt(result, i)).toEqual(digestBlob(bytes).hash);
      const { size, mtime, ctime, inode, device } = statFile(paths[i]!);
      const column = (number: number) => result.numbers[6 * number + i];
      expect([0, 1, 2, 3, 4].map(column)).toEqual([size, mtime, ctime, inode, device]);
    }
    const { packed, executable, readonly } = fileMarks;
    expect([...result.marks]).toEqual([packed, packed, packed + executable + readonly, packed, 0, 0]);
    expect(dataIn(result)).toEqual(contents.slice(0, 4));
  });

  it('reuses a buffer', async () => {
    const { contents, paths } = files([3000, 10]);
    const buffer = (await read(paths)).envelope.buffer as ArrayBuffer;
    const result = await read(paths.toReversed(), buffer);
    expect(result.envelope.buffer).toBe(buffer);
    expect(dataIn(result)).toEqual(contents.toReversed());
  });

  it('stops before a large file, which gets its own task', async () => {
    const { contents, paths } = files([5, 2_000_000, 7]);
    expect(await read(paths)).toMatchObject({ count: 1 });
    const result = await read(paths.slice(1));
    expect(result).toMatchObject({ count: 2 });
    expect(hashAt(result, 0)).toEqual(digestBlob(contents[1]!).hash);
    expect(dataIn(result)).toEqual([contents[2]]);
  });

  it('ends when the pack is full', async () => {
    const { contents, paths } = files(Array.from({ length: 80 }, () => 64_000));
    const result = await read(paths);
    expect(result.count).toBeGreaterThanOrEqual(Math.floor(clientLimits.batchWriteBytesMax / 64_000));
    expect(result.count).toBeLessThan(paths.length);
    expect(dataIn(result).every((data, i) => Buffer.compare(data, contents[i]!) === 0)).toBe(true);
  });

  it('reads the initial length of a growing large file, and marks it as changed', async () => {
    const path = file('large', new Uint8Array(20_000_000).fill(7));
    let stop = false;
    const grow = () => {
      if (stop) return;
      appendFileSync(path, 'x');
      setImmediate(grow);
    };
    setImmediate(grow);
    const result = await read([path]);
    stop = true;
    expect(result.marks[0]).toBe(fileMarks.changed);
    const bytes = readFileSync(path);
    expect(result.numbers[0]).toBeLessThan(bytes.length);
    expect(hashAt(result, 0)).toEqual(digestBlob(bytes.subarray(0, result.numbers[0])).hash);
  });

  // The kernel reports a size of one page for such files.
  const short = '/sys/kernel/mm/transparent_hugepage/enabled';
  it.skipIf(!existsSync(short))('packs the bytes read from a file that is shorter than its size', async () => {
    const beside = file('beside', Buffer.from('beside'));
    const result = await read([short, beside]);
    const { packed, changed } = fileMarks;
    expect([...result.marks].map((mark) => mark & (packed | changed))).toEqual([packed | changed, packed]);
    expect(dataIn(result).map((data) => Buffer.from(data).toString())).toEqual([readFileSync(short, 'utf8'), 'beside']);
    expect(result.numbers[0]).toBe(readFileSync(short).length);
  });

  it('neither follows a link nor blocks on a FIFO that replaced a file', async () => {
    const target = file('target', new Uint8Array(5));
    const link = join(directory, 'link');
    symlinkSync(target, link);
    const pipe = join(directory, 'pipe');
    execFileSync('mkfifo', [pipe]);
    const { count, failures } = await read([link, pipe, join(directory, 'absent'), target, directory]);
    expect(count).toBe(5);
    expect([...failures.keys()]).toEqual([0, 1, 2, 4]);
    expect(failures.get(0)).toMatch(/ELOOP/);
    expect(failures.get(1)).toBe('it is no longer a regular file');
    expect(failures.get(2)).toMatch(/ENOENT/);
  });
});
