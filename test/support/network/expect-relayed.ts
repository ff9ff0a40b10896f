// Sends each call of a blob's upload to another server, as a round-robin proxy would.

import { Code } from '@connectrpc/connect';
import { expect, onTestFinished } from 'vitest';
import { hashHex } from '../../../src/base/digest.js';
import { mib } from '../../../src/base/units.js';
import { BlobService } from '../../../src/gen/cairn/v1/blob_service_pb.js';
import { ByteStream } from '../../../src/gen/google/bytestream/bytestream_pb.js';
import { Transport } from '../../../src/gen/zako/v1/transport/transport_pb.js';
import { chunkMessage, freshBlob } from '../../conformance/wire-blobs.js';
import { TeamCaller } from '../access/teams.js';

const size = 4 * mib;

async function* streamOf<Message>(...messages: Message[]) {
  yield* messages;
}

/** Each upload begins on the first server. `ByteStream` needs the Bazel gateway. */
export async function expectRelayed(
  urls: readonly string[],
  calls: readonly ('UploadPart' | 'Upload' | 'PUT' | 'ByteStream')[],
  token?: string,
): Promise<void> {
  const [first, second, last] = [urls[0]!, urls[1]!, urls.at(-1)!].map((url) => {
    const caller = new TeamCaller(url, token);
    onTestFinished(() => caller.close());
    return caller;
  }) as [TeamCaller, TeamCaller, TeamCaller];
  for (const call of calls) {
    const {
      bytes,
      message: digest,
      digest: { hash },
    } = freshBlob(size);
    const send = async (caller: TeamCaller, start: number, data: Uint8Array) =>
      Number((await caller.rpc(BlobService).uploadPart({ digest, offset: BigInt(start), data })).offset);
    const [head, rest, start] = [bytes.subarray(0, mib), bytes.subarray(mib), BigInt(mib)];
    const resourceName = `uploads/relayed/blobs/blake3/${hashHex(hash)}/${size}`;
    if (call === 'ByteStream') {
      await first.rpc(ByteStream).write(streamOf({ resourceName, data: head }));
      expect((await second.rpc(ByteStream).queryWriteStatus({ resourceName })).committedSize).toBe(start);
      await last.rpc(ByteStream).write(streamOf({ resourceName, writeOffset: start, data: rest, finishWrite: true }));
    } else {
      await send(first, 0, head);
      await expect.poll(async () => (await second.rpc(BlobService).getUploadOffset({ digest })).offset).toBe(start);
    }
    if (call === 'UploadPart') {
      await expect(send(second, mib + 1, head)).rejects.toMatchObject({ code: Code.OutOfRange });
      await expect(send(second, mib, new Uint8Array(rest.length))).rejects.toMatchObject({
        code: Code.InvalidArgument,
      });
      await send(first, 0, head);
      expect(await send(second, mib, bytes.subarray(mib, 3 * mib))).toBe(3 * mib);
      expect(await send(last, 3 * mib, bytes.subarray(3 * mib))).toBe(size);
    } else if (call === 'Upload') {
      const metadata = { resumable: true, payload: { case: 'metadata', value: { digest, range: { start } } } } as const;
      await last.rpc(Transport).upload(streamOf<ReturnType<typeof chunkMessage>>(metadata, chunkMessage(rest)));
    } else if (call === 'PUT')
      await last.http(`PUT /blobs/${hashHex(hash)}`, rest, { 'cairn-resume-offset': `${mib}` });
    expect((await first.rpc(BlobService).findMissing({ digests: [digest] })).missing, call).toEqual([]);
  }
}
