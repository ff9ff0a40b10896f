// The client for AgentService, the node-to-node API.

import { type Client, createClient, type Transport } from '@connectrpc/connect';
import { type BlobHash, type Digest, toDigest, toHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { clusterLimits } from '../../base/limits/cluster.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { WriteOptions } from '../../base/store/blob-store.js';
import type { DeletionCause } from '../../base/store/deletion-cause.js';
import type { KeyRecord } from '../../base/store/key-record-store.js';
import { kib } from '../../base/units.js';
import type { Manifest } from '../../format/chunk/manifest-builder.js';
import { AgentService } from '../../gen/cairn/v1/agent_service_pb.js';
import { inRunsOf } from '../transport/wire.js';
import { holdUntil } from './hold-until.js';

/** Larger than a jumbo frame. With a wrong MTU, small packets arrive although no blob does. */
const pingPadding = new Uint8Array(16 * kib);

interface ShareOptions extends Pick<WriteOptions, 'signal'> {
  readonly lengths?: readonly number[] | undefined;
  readonly relative?:
    | {
        readonly hash: BlobHash;
        readonly sharedBytes: number;
        readonly copies: readonly Readonly<Record<'start' | 'baseStart' | 'length', number>>[];
      }
    | undefined;
}

/** Implements `DeleteParticipant` and `NodeKeyRecords` of store/replicated, and `NodeSavings`. */
export class AgentClient {
  readonly #service: Client<typeof AgentService>;

  /** The caller closes the connection. */
  constructor(transport: Transport) {
    this.#service = createClient(AgentService, transport);
  }

  /** Resolves if the node accepts this node's calls, and the link carries full packets. */
  async ping(): Promise<void> {
    await this.#service.describe({ padding: pingPadding });
  }

  async release(signal: AbortSignal): Promise<string> {
    return (await this.#service.describe({}, { signal })).version;
  }

  /** Resolves once the node uses this placement or a later one, and has finished its earlier writes of these blobs. */
  async awaitWrites(blobs: readonly BlobHash[], placementRevision: number): Promise<void> {
    const request = { hashes: [...blobs], placementRevision: BigInt(placementRevision) };
    for await (const { done } of this.#service.awaitWrites(request)) if (done) return;
    throw new CairnError('unavailable', 'a node did not confirm that its writes have finished');
  }

  /** Extends a hold to the node's clients until `signal` aborts. Resolves when the hold is in effect. */
  shareHold(signal: AbortSignal): Promise<void> {
    return holdUntil(this.#service.shareHold({}, { signal }), { signal });
  }

  /** Stores a stream on that node only. Rethrows errors from the source. */
  async takeBlob(
    source: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
    { expect, collectable, isValue, isFrames, signal }: WriteOptions,
  ): Promise<{ readonly digest: Digest; readonly existed: boolean }> {
    let sourceFailure: { readonly error: unknown } | undefined;
    async function* requests() {
      yield {
        asPart: collectable !== undefined,
        asChunk: collectable === 'chunk',
        asValue: isValue === true,
        asFrames: isFrames === true,
        ...(expect && { expectedHash: expect.hash }),
        ...(expect?.size !== undefined && { expectedSize: BigInt(expect.size) }),
      };
      try {
        for await (const piece of source) {
          for (let at = 0; at < piece.length; at += clusterLimits.forwardedBlobPieceBytesMax) {
            yield { data: piece.subarray(at, at + clusterLimits.forwardedBlobPieceBytesMax) };
          }
        }
        yield { last: true };
      } catch (error) {
        // The stream ends without its `last` message, so the node stores nothing.
        sourceFailure = { error };
      }
    }
    try {
      for await (const { digest, existed } of this.#service.takeBlob(requests(), signal && { signal })) {
        if (digest !== undefined) return { digest: toDigest(toHash(digest.blake3), digest.sizeBytes), existed };
      }
    } catch (error) {
      if (sourceFailure !== undefined) throw sourceFailure.error;
      if (expect === undefined || errorCode(error) !== 'invalid_argument') throw error;
      throw new CairnError('digest_mismatch', 'the content does not match the expected hash', { cause: error });
    }
    throw new CairnError('unavailable', 'a node did not confirm that it stored a blob');
  }

  async runStep(
    step: string,
    options: { readonly forgetPaths?: boolean | undefined; readonly signal?: AbortSignal | undefined },
  ) {
    const { forgetPaths = false, signal } = options;
    for await (const result of this.#service.runSavingStep({ step, forgetPaths }, signal && { signal })) {
      if (!result.done) continue;
      return {
        logicalBytes: Number(result.logicalBytes),
        storedBytes: Number(result.storedBytes),
        keptPathBytes: Number(result.keptPathBytes),
        obstacle: result.obstacle || undefined,
      };
    }
    throw new CairnError('unavailable', 'a node did not finish converting its blobs');
  }

  async shareBlob(
    hash: BlobHash,
    { lengths = [], relative, signal }: ShareOptions,
  ): Promise<{ readonly isDeferred: boolean }> {
    const request = {
      hash,
      chunkSizes: [...lengths],
      ...(relative && { like: relative.hash, sharedBytes: BigInt(relative.sharedBytes) }),
      copies: (relative?.copies ?? []).map(({ start, baseStart, length }) => ({
        start: BigInt(start),
        baseStart: BigInt(baseStart),
        length: BigInt(length),
      })),
    };
    for await (const { done, deferred } of this.#service.shareBlob(request, signal && { signal }))
      if (done) return { isDeferred: deferred };
    throw new CairnError('unavailable', 'a node did not finish converting a blob');
  }

  async takeChunked(
    digest: Digest,
    manifest: Manifest,
    { collectable, signal }: WriteOptions,
  ): Promise<{ readonly existed: boolean }> {
    const request = {
      hash: digest.hash,
      manifest: manifest.root,
      sizeBytes: BigInt(digest.size),
      chunkCount: BigInt(manifest.chunkCount),
      asPart: collectable !== undefined,
    };
    for await (const { done, existed } of this.#service.takeChunked(request, signal && { signal })) {
      if (done) return { existed };
    }
    throw new CairnError('unavailable', 'a node did not finish storing a blob');
  }

  async prepare(sweep: string, blobs: readonly BlobHash[], cause: DeletionCause = 'unneeded'): Promise<BlobHash[]> {
    const { staying } = await this.#service.condemnParts({
      sweep,
      hashes: [...blobs],
      ordered: cause === 'ordered',
      ...(typeof cause === 'object' && { unusedSeconds: cause.unusedSeconds >>> 0 }),
    });
    return staying.map(toHash);
  }

  async findHeld(parts: readonly BlobHash[], areStandalone = false): Promise<BlobHash[]> {
    const { held } = await this.#service.findHeldParts({ hashes: [...parts], areStandalone });
    return held.map(toHash);
  }

  async commit(sweep: string, unneeded: readonly BlobHash[]) {
    const { deleted, spared } = await this.#service.endSweep({ sweep, unneeded: [...unneeded] });
    return { deleted: deleted.map(toHash), aborted: spared.map(toHash) };
  }

  async readNotes(keys: readonly BlobHash[]): Promise<(Uint8Array | undefined)[]> {
    const found: (Uint8Array | undefined)[] = [];
    for (const run of inRunsOf(keys, protocolLimits.batchItemsCountMax)) {
      const { contents } = await this.#service.readNotes({ keys: [...run] });
      for (const content of contents) found.push(content.length === 0 ? undefined : content);
    }
    return found;
  }

  async mergeNotes(notes: readonly KeyRecord[]): Promise<void> {
    await this.#service.mergeNotes({ notes: notes.map(({ key, bytes }) => ({ key, content: bytes })) });
  }

  async listNotes(after: BlobHash | undefined): Promise<KeyRecord[]> {
    const { notes } = await this.#service.listOwnNotes(after === undefined ? {} : { after });
    return notes.map(({ key, content }) => ({ key: toHash(key), bytes: content }));
  }

  async findCacheKeys(blobs: readonly BlobHash[]) {
    const { references } = await this.#service.findReferences({ hashes: [...blobs] });
    return references.map(({ hash, namespace, key }) => ({ blob: toHash(hash), namespace, key }));
  }
}
