// The calls of the Remote Execution API that a tier forwards to its upstream.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { type Digest, hashHex, parseHash, toDigest } from '../../base/digest.js';
import {
  ContentAddressableStorage,
  DigestFunction_Value,
} from '../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { called } from '../transport/called.js';

const messageOf = ({ hash, size }: Digest) => ({ hash: hashHex(hash), sizeBytes: BigInt(size) });
const functionOf = (isBlake3: boolean) => (isBlake3 ? DigestFunction_Value.BLAKE3 : DigestFunction_Value.SHA256);

export class RemoteStorageClient {
  readonly #service: Client<typeof ContentAddressableStorage>;

  /** The caller closes the connection. */
  constructor(transport: Transport) {
    this.#service = createClient(ContentAddressableStorage, transport);
  }

  /** Reads blobs by SHA-256, and does not verify them. A blob that cannot be read has no bytes. */
  async readBatch(digests: readonly Digest[]): Promise<Uint8Array[]> {
    const { responses } = await called(this.#service.batchReadBlobs({ digests: digests.map(messageOf) }));
    return responses.map(({ data }) => data);
  }

  async split(digest: Digest, isBlake3: boolean): Promise<Digest[]> {
    const request = { blobDigest: messageOf(digest), digestFunction: functionOf(isBlake3) };
    const { chunkDigests } = await called(this.#service.splitBlob(request));
    return chunkDigests.map(({ hash, sizeBytes }) => toDigest(parseHash(hash), sizeBytes));
  }

  async splice(digest: Digest, chunks: readonly Digest[], isBlake3: boolean, signal: AbortSignal): Promise<void> {
    const request = {
      blobDigest: messageOf(digest),
      chunkDigests: chunks.map(messageOf),
      digestFunction: functionOf(isBlake3),
    };
    await called(this.#service.spliceBlob(request, { signal }), signal);
  }
}
