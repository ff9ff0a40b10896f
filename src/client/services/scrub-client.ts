// The client for ScrubService.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import type { Digest } from '../../base/digest.js';
import type { ByteRange } from '../../base/range.js';
import type { RootLabel } from '../../gen/cairn/v1/root_label_pb.js';
import { ScrubService } from '../../gen/cairn/v1/scrub_service_pb.js';
import { called, streamed } from '../transport/called.js';
import type { CallOptions } from '../transport/read-options.js';
import { decodeDigest } from '../transport/wire.js';

export interface ScrubState {
  /** Every blob was verified at or after this time (Unix milliseconds). Undefined until the first full pass ends. */
  readonly checkedSince: number | undefined;
  /** The percentage of the store that has been verified at least once. */
  readonly checkedPercent: number;
  /** The number of damaged blobs. They count as missing until they are stored again. */
  readonly damaged: number;
  /** The number of blobs that the disk failed to read at their last check. */
  readonly unreadable: number;
}

export interface ScrubProgress {
  readonly blobs: number;
  readonly bytes: number;
  /** The approximate total to read. */
  readonly totalBytes: number;
}

export interface DamagedBlob {
  readonly digest: Digest;
  /** The unreadable ranges. Empty if the blob is readable but does not match its digest. */
  readonly damaged: readonly ByteRange[];
  /** A description of one thing that references the blob, or undefined if nothing does. */
  readonly neededBy: string | undefined;
  /** The parts of that description. */
  readonly root?: RootLabel | undefined;
  /** Set only with `withUnreadable`: the bucket has refused to read the blob, which may be intact. */
  readonly isUnreadable?: true;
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

  /**
   * Scrubs all blobs now, at full speed. Yields running totals, ending with the final one. `whole` also hashes each blob that
   * is stored as chunks, which reads a chunk again for every blob that has it.
   */
  async *checkAll({
    signal,
    whole = false,
  }: CallOptions & { readonly whole?: boolean } = {}): AsyncGenerator<ScrubProgress> {
    const checking = streamed((options) => this.#service.checkBlobs({ whole }, options), signal);
    for await (const { blobCount, blobBytes, totalBytes } of checking) {
      yield { blobs: Number(blobCount), bytes: Number(blobBytes), totalBytes: Number(totalBytes) };
    }
  }

  /** Lists the blobs known to be damaged, in hash order. */
  async *damaged({
    signal,
    withUnreadable = false,
  }: CallOptions & { readonly withUnreadable?: boolean } = {}): AsyncGenerator<DamagedBlob> {
    const found = streamed((options) => this.#service.listDamagedBlobs({ withUnreadable }, options), signal);
    for await (const { digest, damaged, neededBy, root, isUnreadable } of found) {
      const ranges = damaged.map(({ start, length = 0n }) => ({ start: Number(start), end: Number(start + length) }));
      yield {
        digest: decodeDigest(digest!),
        damaged: ranges,
        neededBy: neededBy === '' ? undefined : neededBy,
        root,
        ...(isUnreadable && { isUnreadable }),
      };
    }
  }
}
