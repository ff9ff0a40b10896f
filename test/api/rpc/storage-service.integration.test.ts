// Numbered files over the wire: with our schema, and with the one that hugo's document prints.

import { execFileSync } from 'node:child_process';
import { mkdtempSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { createFileRegistry, fromBinary } from '@bufbuild/protobuf';
import { FileDescriptorSetSchema } from '@bufbuild/protobuf/wkt';
import { Code, createClient } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { limits } from '../../../src/base/limits.js';
import { crc32 } from '../../../src/base/node/crc32.js';
import { BlockService } from '../../../src/gen/cairn/v1/block_service_pb.js';
import { StorageService } from '../../../src/gen/hugo/v1/storage/storage_pb.js';
import { projectRoot } from '../../support/project-root.js';
import { type Served, serve, WatchedStore } from '../../support/served.js';
import { describeWith, sharedPath } from '../../support/shared.js';

let served: Served;
const store = new WatchedStore();
beforeAll(async () => {
  served = await serve(store);
});
afterAll(() => served.server.close());

const bytesOf = (text: string) => Buffer.from(text);
const blockOf = (index: number, text: string) => {
  const data = bytesOf(text);
  return { index: BigInt(index), data: new Uint8Array(data), len: data.length, crc32: crc32(data) };
};
const holeAt = (index: number) => ({ index: BigInt(index), data: new Uint8Array(0), len: 0, crc32: 0 });

/** Does all that a client can, to files whose numbers begin at `from`. */
function suite(schema: () => typeof StorageService, from: bigint) {
  const open = () => {
    const transport = createGrpcTransport({ baseUrl: served.url });
    return { files: createClient(schema(), transport), versions: createClient(BlockService, transport) };
  };
  async function* streamOf(...parts: (bigint | string)[]) {
    for (const part of parts) {
      if (typeof part === 'bigint') yield { mode: { case: 'header' as const, value: { ino: part } } };
      else yield { mode: { case: 'block' as const, value: bytesOf(part) } };
    }
  }

  it('appends, overwrites and leaves holes', async () => {
    const { files } = open();
    const ino = from;
    expect(await files.write({ ino, blockData: bytesOf('a') })).toMatchObject({ blockIdx: 0n });
    expect(await files.streamWrite(streamOf(ino, 'b', 'c'))).toMatchObject({ blockIdx: [1n, 2n] });
    expect(await files.write({ ino, blockIdx: 1n, blockData: bytesOf('B') })).toMatchObject({ blockIdx: 1n });
    expect(await files.write({ ino, blockIdx: 4n, blockData: bytesOf('e') })).toMatchObject({ blockIdx: 4n });
    const all = [blockOf(0, 'a'), blockOf(1, 'B'), blockOf(2, 'c'), holeAt(3), blockOf(4, 'e')];
    expect((await files.read({ ino })).blocks).toMatchObject(all);
    const streamed: unknown[] = [];
    for await (const { block } of files.streamRead({ ino })) streamed.push(block);
    expect(streamed).toMatchObject(all);
    const before = await files.read({ ino, historyVersion: 2n });
    expect(before.blocks).toMatchObject([blockOf(0, 'a'), blockOf(1, 'b'), blockOf(2, 'c')]);
  });

  it('reads from one block to another, both included', async () => {
    const { files } = open();
    const ino = from + 1n;
    await files.streamWrite(streamOf(ino, ...'abcde'));
    const read = async (start: bigint | undefined, end: bigint | undefined) => {
      const startBlockIdx = start === undefined ? undefined : { val: start };
      const endBlockIdx = end === undefined ? undefined : { val: end };
      const { blocks } = await files.read({ ino, startBlockIdx, endBlockIdx });
      return blocks.map(({ data }) => Buffer.from(data).toString()).join('');
    };
    expect(await read(1n, 3n)).toBe('bcd');
    expect(await read(2n, 2n)).toBe('c');
    expect(await read(0n, 0n)).toBe('a');
    expect(await read(3n, undefined)).toBe('de');
    expect(await read(undefined, 1n)).toBe('ab');
    expect(await read(4n, 2n ** 64n - 1n)).toBe('e');
    expect(await read(5n, undefined)).toBe('');
    await expect(read(3n, 2n)).rejects.toMatchObject({ code: Code.InvalidArgument });
  });

  it('refuses what is wrong, and changes nothing', async () => {
    const { files } = open();
    const ino = from + 2n;
    const blockData = bytesOf('a');
    await files.write({ ino, blockData, crc32: crc32(blockData) });
    const refused = async (call: Promise<unknown>, code: Code) => expect(call).rejects.toMatchObject({ code });
    await refused(files.write({ ino, blockData, crc32: 1 }), Code.InvalidArgument);
    await refused(files.write({ ino, blockData, blockIdx: 2n ** 60n }), Code.OutOfRange);
    await refused(
      files.write({ ino, blockData: new Uint8Array(limits.numberedBlockBytesMax + 1) }),
      Code.ResourceExhausted,
    );
    await refused(files.read({ ino: from + 999n }), Code.NotFound);
    await refused(files.read({ ino, historyVersion: 2n }), Code.NotFound);
    await refused(files.read({ ino, historyVersion: 0n }), Code.NotFound);
    await refused(files.write({ blockData }), Code.InvalidArgument);
    await refused(files.read({}), Code.InvalidArgument);
    await refused(files.streamWrite(streamOf(0n, 'b')), Code.InvalidArgument);
    for (const parts of [['b'], [], [ino, 'b', ino]]) {
      await refused(files.streamWrite(streamOf(...parts)), Code.FailedPrecondition);
    }
    expect((await files.read({ ino })).blocks).toMatchObject([blockOf(0, 'a')]);
  });

  it('sends more than fits into one answer only as a stream', async () => {
    const { files } = open();
    const ino = from + 3n;
    const blockData = new Uint8Array(limits.numberedBlockBytesMax);
    for (let i = 0; i < 2; i++) await files.write({ ino, blockData });
    expect((await files.read({ ino, endBlockIdx: { val: 0n } })).blocks[0]!.data).toHaveLength(blockData.length);
    const message = expect.stringContaining('StreamRead');
    await expect(files.read({ ino })).rejects.toMatchObject({ code: Code.ResourceExhausted, message });
    let bytes = 0;
    for await (const { block } of files.streamRead({ ino })) bytes += block!.data.length;
    expect(bytes).toBe(2 * blockData.length);
  });
}

describe('StorageService', () => suite(() => StorageService, 100n));

const document = sharedPath('contracts/hugo-storage-api.md');
describeWith("StorageService by hugo's document", 'the document of its API', document, (path) => {
  let service: typeof StorageService;
  beforeAll(() => {
    const directory = mkdtempSync(join(tmpdir(), 'cairn-hugo-'));
    try {
      const [, schema] = /```protobuf\n(.*?)```/s.exec(readFileSync(path, 'utf8'))!;
      writeFileSync(join(directory, 'storage.proto'), schema!);
      const buf = join(projectRoot, 'node_modules/.bin/buf');
      const built = execFileSync(buf, ['build', directory, '--as-file-descriptor-set', '-o', '-']);
      const registry = createFileRegistry(fromBinary(FileDescriptorSetSchema, built));
      service = registry.getService('hugo.v1.storage.StorageService') as typeof StorageService;
    } finally {
      rmSync(directory, { recursive: true });
    }
  });
  suite(() => service, 200n);
});

describe('BlockService', () => {
  it('lists, removes and cuts versions', async () => {
    const transport = createGrpcTransport({ baseUrl: served.url });
    const files = createClient(StorageService, transport);
    const versions = createClient(BlockService, transport);
    const ino = 300n;
    for (const text of ['a', 'bb', 'ccc']) await files.write({ ino, blockData: bytesOf(text) });
    expect((await versions.stat({ ino })).version).toMatchObject({
      version: 3n,
      end: 3n,
      blockCount: 3n,
      blockBytes: 6n,
    });
    expect((await versions.truncate({ ino, end: 1n })).version).toMatchObject({ version: 4n, end: 1n, blockCount: 1n });
    const first = await versions.listVersions({ ino, pageSize: 3 });
    expect(first).toMatchObject({ totalCount: 4n, versions: [{ version: 4n }, { version: 3n }, { version: 2n }] });
    const second = await versions.listVersions({ ino, pageSize: 3, pageToken: first.nextPageToken });
    expect(second).toMatchObject({ nextPageToken: '', versions: [{ version: 1n }] });
    const rule = { ino, keepLast: 2n };
    const removed = [{ version: 2n }, { version: 1n }];
    expect(await versions.pruneVersions({ ...rule, dryRun: true })).toMatchObject({ versions: removed });
    expect(await versions.pruneVersions(rule)).toMatchObject({ versions: removed, nextPageToken: '' });
    expect(await versions.listVersions({ ino })).toMatchObject({ totalCount: 2n });
    await expect(files.read({ ino, historyVersion: 1n })).rejects.toMatchObject({ code: Code.NotFound });
    await expect(versions.pruneVersions({ ino })).rejects.toMatchObject({ code: Code.InvalidArgument });
    await expect(versions.stat({ ino: 999n })).rejects.toMatchObject({ code: Code.NotFound });
  });
});
