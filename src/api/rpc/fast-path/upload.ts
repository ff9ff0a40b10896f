// Transport.Upload on the fast path: reads the metadata, streams the chunks to the store, and responds with the
// committed size.

import { create, toBinary } from '@bufbuild/protobuf';
import { Code, ConnectError } from '@connectrpc/connect';
import type { Digest } from '../../../base/digest.js';
import { gatewayLimits } from '../../../base/limits/gateway.js';
import { envelopeOf } from '../../../base/network/envelope.js';
import { UploadRequestSchema, UploadResponseSchema } from '../../../gen/zako/v1/transport/transport_pb.js';
import { BatchBuffers } from '../../flow/batch-buffers.js';
import { BatchedSource, type BatchFeed } from '../../flow/batched-source.js';
import type { BlobDeps } from '../blobs/blob-deps.js';
import {
  chunkOf,
  declaredDigest,
  refuseExcess,
  type UploadDeps,
  writeOptionsOf,
  writeUpload,
} from '../blobs/upload.js';
import type { MessageCost } from '../call/message-limits.js';
import type { FastPathCall } from './call.js';
import { ChunkPrefix, type MessagePrefix } from './chunk-prefix.js';
import { messageReader, type RequestMessages } from './request-messages.js';

const readMessage = messageReader(UploadRequestSchema);
/** A draining replica ends an upload from another node that has sent nothing for this long. */
export const drainedUploadPauseMilliseconds = 1000;
/** Decodes a copy: the digest is a view, and outlives the message. */
const readRequest = (message: Uint8Array, cost: MessageCost) => readMessage(message.slice(), cost);

export async function serveUpload(
  deps: UploadDeps & Pick<BlobDeps, 'isReplicaDraining'>,
  call: FastPathCall,
  messages: RequestMessages,
): Promise<readonly Uint8Array[]> {
  const first = await messages.next(readRequest);
  const digest = declaredDigest(first);
  const batches = new BatchBuffers(digest.size, call.memory);
  const stopWatching = deps.isReplicaDraining && abortWhenSuspended(call, digest.size, batches, deps.isReplicaDraining);
  const chunks = new UploadChunks(messages, digest, batches);
  try {
    const response = await writeUpload(deps, digest, chunks.source, {
      signal: call.signal,
      ...writeOptionsOf(first, call.principal),
    });
    return [envelopeOf(toBinary(UploadResponseSchema, create(UploadResponseSchema, response)))];
  } finally {
    stopWatching?.();
    chunks.close();
  }
}

/** A node keeps its calls to the replicas open while an upload is interrupted. They must not delay a replica's shutdown. */
export function abortWhenSuspended(
  call: Pick<FastPathCall, 'memory' | 'abort'>,
  size: number,
  batches: BatchBuffers,
  isDraining: () => boolean,
) {
  let cancel = () => {};
  const watch = (seenBytes: number) => {
    cancel = call.memory.clock.after(drainedUploadPauseMilliseconds, () => {
      const awaitsSender = batches.totalBytes === seenBytes && seenBytes < size && batches.isEmpty;
      if (awaitsSender && isDraining()) call.abort(new ConnectError('the server is shutting down', Code.Unavailable));
      else watch(batches.totalBytes);
    });
  };
  if (size >= gatewayLimits.resumableBlobBytesMin) watch(0);
  return () => cancel();
}

/** How the messages of an upload method encode their chunks. */
export interface ChunkMessageForm {
  newPrefix(): MessagePrefix;
  /** Extracts the chunk from a message that must be decoded whole. */
  readChunk(message: Uint8Array, cost: MessageCost): Uint8Array;
  /** Data from the first message, which the caller has already decoded. */
  readonly first?: Uint8Array | undefined;
}

const uploadRequests: ChunkMessageForm = {
  newPrefix: () => new ChunkPrefix(),
  readChunk: (message, cost) => chunkOf(readMessage(message, cost)),
};

/** The parser's state: what the next byte belongs to. */
type ParserState = 'head' | 'prefix' | 'chunk' | 'message' | 'decompressing';

/**
 * Copies the chunks of an upload into batches for the store as they arrive. A plain chunk message is never reassembled: its
 * bytes are copied directly from the received runs. Any other message is decoded whole. Only decompression is asynchronous.
 */
export class UploadChunks implements BatchFeed {
  readonly source: BatchedSource;
  hasEnded = false;
  readonly #messages: RequestMessages;
  readonly #digest: Digest;
  readonly #batches: BatchBuffers;
  readonly #form: ChunkMessageForm;
  readonly #prefix: MessagePrefix;
  #state: ParserState = 'head';
  /** Bytes of all chunks whose messages have begun. */
  #announcedBytes = 0;
  /** The remainder of a decoded chunk that is not in a batch yet. */
  #decoded: Uint8Array | undefined;
  /** The error from a compressed message, if any. */
  #refusal: { readonly reason: unknown } | undefined;

  constructor(messages: RequestMessages, digest: Digest, batches: BatchBuffers, form = uploadRequests) {
    this.#form = form;
    this.#prefix = form.newPrefix();
    this.#messages = messages;
    this.#digest = digest;
    this.#batches = batches;
    this.source = new BatchedSource(this, batches);
    if (form.first !== undefined) this.#takeDecoded(form.first);
    messages.envelopes.watch(() => this.source.advance());
  }

  /** The request is already flowing. */
  onRead(): void {}

  resume(): void {
    this.#messages.envelopes.resume();
  }

  leave(): void {
    this.hasEnded = true;
    this.#messages.envelopes.watch(undefined);
  }

  /** Must be called when the store has finished, even if it has not read everything. */
  close(): void {
    void this.source.return();
    this.#batches.close();
  }

  fill(): void {
    if (this.#refusal !== undefined) throw this.#refusal.reason;
    this.#messages.envelopes.throwIfFailed();
    while (!this.hasEnded && !this.#batches.isFull && this.#step());
  }

  /** Advances the parser. Returns false if it needs more bytes. */
  #step(): boolean {
    const { envelopes } = this.#messages;
    const { reader } = envelopes;
    if (this.#decoded !== undefined) {
      this.#decoded = this.#batches.add(this.#decoded);
      return true;
    }
    switch (this.#state) {
      case 'head': {
        const head = envelopes.nextHead();
        if (head === undefined) return false;
        this.hasEnded = !head;
        this.#prefix.reset();
        this.#state = reader.flags === 0 && reader.remaining > 0 ? 'prefix' : this.#beginMessage();
        return true;
      }
      case 'prefix': {
        const run = envelopes.nextRun(1);
        if (run === undefined) return false;
        const isChunk = this.#prefix.take(run[0]!, reader.remaining);
        if (isChunk === true) this.#state = this.#beginChunk(reader.remaining);
        else if (isChunk === false) this.#state = this.#beginMessage();
        return true;
      }
      case 'chunk': {
        if (reader.remaining === 0) {
          this.#state = 'head';
          return true;
        }
        const run = envelopes.nextRun(this.#batches.freeBytes);
        if (run === undefined) return false;
        this.#batches.add(run);
        return true;
      }
      case 'message': {
        if (!this.#messages.collect()) return false;
        const decoded = this.#messages.decode(this.#form.readChunk);
        if (decoded instanceof Promise) {
          this.#state = 'decompressing';
          decoded.then(
            (chunk) => this.#resumeAfter(() => chunk && this.#takeDecoded(chunk)),
            (error: unknown) =>
              this.#resumeAfter(() => {
                throw error;
              }),
          );
          return false;
        }
        this.#state = 'head';
        if (decoded !== undefined) this.#takeDecoded(decoded);
        return true;
      }
      case 'decompressing':
        return false;
    }
  }

  #resumeAfter(take: () => void): void {
    this.#state = 'head';
    try {
      take();
    } catch (reason) {
      this.#refusal ??= { reason };
    }
    this.source.advance();
  }

  #beginMessage(): ParserState {
    this.#messages.begin(this.#prefix.bytes);
    return 'message';
  }

  #beginChunk(bytes: number): ParserState {
    this.#count(bytes);
    return 'chunk';
  }

  #takeDecoded(chunk: Uint8Array): void {
    this.#count(chunk.length);
    this.#decoded = chunk.length > 0 ? chunk : undefined;
  }

  #count(bytes: number): void {
    this.#announcedBytes += bytes;
    refuseExcess(this.#digest, this.#announcedBytes);
  }
}
