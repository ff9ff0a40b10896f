// The server's look at old blobs, over ScrubService.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import type { Digest } from '../../base/digest.js';
import type { ByteRange } from '../../base/range.js';
import { ScrubService } from '../../gen/cairn/v1/scrub_service_pb.js';
import type { CallOptions } from '../blob-client.js';
import { called, streamed } from '../transport/called.js';
import { decodeDigest } from '../transport/wire.js';

export interface ScrubState {
  /** The bytes of every blob were right at this time or later, in Unix time; undefined before all were read once. */
  readonly checkedSince: number | undefined;
  /** How much of the store was read at least once. */
  readonly checkedPercent: number;
  /** Blobs that are damaged, and count as missing until they are stored again. */
  readonly damaged: number;
  /** Blobs that the disk could not read when they were last looked at. */
  readonly unreadable: number;
}

export interface ScrubProgress {
  readonly blobs: number;
  readonly bytes: number;
  /** How much there is to read, about. */
  readonly totalBytes: number;
}

export interface DamagedBlob {
  readonly digest: Digest;
  /** The bytes that cannot be read. None where all can, and are not those of the digest. */
  readonly damaged: readonly ByteRange[];
  /** One of the things that need the blob, in words; undefined when nothing does. */
  readonly neededBy: string | undefined;
}

export class ScrubClient {
  readonly #service: Client<typeof ScrubService>;

  /** The caller closes the connection. */
  constructor(transport: Transport) {
    this.#service = createClient(ScrubService, transport);
  }

  async state({ signal }: CallOptions = {}): Promise<ScrubState> {
    const state = await called(this.#service.getScrubState({}, signal && { signal }), signal);
    return {
      checkedSince: Number(state.checkedSinceMs) || undefined,
      checkedPercent: state.checkedPercent,
      damaged: Number(state.damagedCount),
      unreadable: Number(state.unreadableCount),
    };
  }

  /** Has the server read all blobs, as fast as it can. Yields how far it is, and in the end what it has read. */
  async *checkAll({ signal }: CallOptions = {}): AsyncGenerator<ScrubProgress> {
    const checking = streamed((options) => this.#service.checkBlobs({}, options), signal);
    for await (const { blobCount, blobBytes, totalBytes } of checking) {
      yield { blobs: Number(blobCount), bytes: Number(blobBytes), totalBytes: Number(totalBytes) };
    }
  }

  /** The blobs that are known to be damaged, in order of hash. */
  async *damaged({ signal }: CallOptions = {}): AsyncGenerator<DamagedBlob> {
    const found = streamed((options) => this.#service.listDamagedBlobs({}, options), signal);
    for await (const { digest, damaged, neededBy } of found) {
      const ranges = damaged.map(({ start, length = 0n }) => ({ start: Number(start), end: Number(start + length) }));
      yield { digest: decodeDigest(digest!), damaged: ranges, neededBy: neededBy === '' ? undefined : neededBy };
    }
  }
}
