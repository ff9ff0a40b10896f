import { Code, createClient } from '@connectrpc/connect';
import { createGrpcTransport } from '@connectrpc/connect-node';
import { expect, it } from 'vitest';
import { callLimits } from '../../../../src/base/limits/call.js';
import { crc32 } from '../../../../src/base/node/crc32.js';
import { BlockService } from '../../../../src/gen/cairn/v1/block_service_pb.js';
import type { StorageService } from '../../../../src/gen/hugo/v1/storage/storage_pb.js';

export const bytesOf = (text: string) => Buffer.from(text);
const blockOf = (index: number, text: string) => {
  const data = bytesOf(text);
  return { index: BigInt(index), data: new Uint8Array(data), len: data.length, crc32: crc32(data) };
};
const holeAt = (index: number) => ({ index: BigInt(index), data: new Uint8Array(0), len: 0, crc32: 0 });

/** Exercises every method, on files numbered from `from`. */
export function storageSuite(url: () => string, schema: () => typeof StorageService, from: bigint) {
  const open = () => {
    const transport = createGrpcTransport({ baseUrl: url() });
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

  it('reads an inclusive range of blocks', async () => {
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

  it('refuses invalid requests, and changes nothing', async () => {
    const { files } = open();
    const ino = from + 2n;
    const blockData = bytesOf('a');
    await files.write({ ino, blockData, crc32: crc32(blockData) });
    const refused = async (call: Promise<unknown>, code: Code) => expect(call).rejects.toMatchObject({ code });
    await refused(files.write({ ino, blockData, crc32: 1 }), Code.InvalidArgument);
    await refused(files.write({ ino, blockData, blockIdx: 2n ** 60n }), Code.OutOfRange);
    await refused(
      files.write({ ino, blockData: new Uint8Array(callLimits.numberedBlockBytesMax + 1) }),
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

  it('sends more than fits one response only as a stream', async () => {
    const { files } = open();
    const ino = from + 3n;
    const blockData = new Uint8Array(callLimits.numberedBlockBytesMax);
    for (let i = 0; i < 2; i++) await files.write({ ino, blockData });
    expect((await files.read({ ino, endBlockIdx: { val: 0n } })).blocks[0]!.data).toHaveLength(blockData.length);
    const message = expect.stringContaining('StreamRead');
    await expect(files.read({ ino })).rejects.toMatchObject({ code: Code.ResourceExhausted, message });
    let bytes = 0;
    for await (const { block } of files.streamRead({ ino })) bytes += block!.data.length;
    expect(bytes).toBe(2 * blockData.length);
  });
}
