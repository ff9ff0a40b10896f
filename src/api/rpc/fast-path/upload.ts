// Transport.Upload on the fast path: reads the metadata, streams the chunks to the store, and responds with the
// committed size.

import { create, toBinary } from '@bufbuild/protobuf';
import type { Digest } from '../../../base/digest.js';
import { envelopeOf } from '../../../base/envelope.js';
import { UploadRequestSchema, UploadResponseSchema } from '../../../gen/zako/v1/transport/transport_pb.js';
import { BatchBuffers } from '../../flow/batch-buffers.js';
import { BatchedSource, type BatchFeed } from '../../flow/batched-source.js';
import { chunkOf, declaredDigest, refuseExcess, type UploadDeps, wishesOf, writeUpload } from '../blobs/upload.js';
import type { MessageCost } from '../call/message-limits.js';
import type { LaneCall } from './call.js';
import { ChunkPrefix, type MessagePrefix } from './chunk-prefix.js';
import { messageReader, type RequestMessages } from './request-messages.js';

const readMessage = messageReader(UploadRequestSchema);
/**
 * Decodes a copy. The digest is a view of the message, and would keep the whole socket buffer alive during the upload.
 */
const readRequest = (message: Uint8Array, cost: MessageCost) => readMessage(message.slice(), cost);

export async function laneUpload(
  deps: UploadDeps,
  call: LaneCall,
  messages: RequestMessages,
): Promise<readonly Uint8Array[]> {
  const first = await messages.next(readRequest);
  const digest = declaredDigest(first);
  const batches = new BatchBuffers(digest.size, call.memory);
  try {
    const chunks = new UploadChunks(messages, digest, batches);
    const answer = await writeUpload(deps, digest, chunks.source, {
      signal: call.signal,
      ...wishesOf(first),
    });
    return [envelopeOf(toBinary(UploadResponseSchema, create(UploadResponseSchema, answer)))];
  } finally {
    batches.close();
  }
}

/** How the messages of an upload hold its chunks. */
export interface ChunkMessageForm {
  newPrefix(): MessagePrefix;
  /** The chunk in a message that has to be decoded as a whole. */
  readChunk(message: Uint8Array, cost: MessageCost): Uint8Array;
  /** Bytes that came before the first of these messages. */
  readonly first?: Uint8Array | undefined;
}

const uploadRequests: ChunkMessageForm = {
  newPrefix: () => new ChunkPrefix(),
  readChunk: (message, cost) => chunkOf(readMessage(message, cost)),
};

/** What the next byte belongs to. */
type Place = 'head' | 'prefix' | 'chunk' | 'message' | 'decompressing';

export class UploadChunks implements BatchFeed {
  /** What the store reads. */
  readonly source: BatchedSource;
  hasEnded = false;
  readonly #messages: RequestMessages;
  readonly #digest: Digest;
  readonly #batches: BatchBuffers;
  readonly #form: ChunkMessageForm;
  readonly #prefix: MessagePrefix;
  #place: Place = 'head';
  /** Bytes of all chunks whose messages have begun. */
  #announcedBytes = 0;
  /** The part of a decoded message's chunk that is not in a batch yet. */
  #decoded: Uint8Array | undefined;
  /** What was wrong with a decompressed message. */
  #refusal: { readonly reason: unknown } | undefined;

  constructor(messages: RequestMessages, digest: Digest, batches: BatchBuffers, form = uploadRequests) {
    this.#form = form;
    this.#prefix = form.newPrefix();
    this.#messages = messages;
    this.#digest = digest;
    this.#batches = batches;
    this.source = new BatchedSource(this, batches);
    if (form.first !== undefined) this.#takeDecoded(form.first);
    messages.envelopes.onChange = () => this.source.advance();
  }

  /** The bytes come by themselves. */
  asked(): void {}

  resume(): void {
    this.#messages.envelopes.resume();
  }

  leave(): void {
    this.hasEnded = true;
    this.#messages.envelopes.onChange = () => {};
  }

  fill(): void {
    if (this.#refusal !== undefined) throw this.#refusal.reason;
    this.#messages.envelopes.throwIfFailed();
    while (!this.hasEnded && !this.#batches.isFull && this.#step());
  }

  /** One step through the messages; false when it needs more bytes. */
  #step(): boolean {
    const { envelopes } = this.#messages;
    const { reader } = envelopes;
    if (this.#decoded !== undefined) {
      this.#decoded = this.#batches.add(this.#decoded);
      return true;
    }
    switch (this.#place) {
      case 'head': {
        const head = envelopes.nextHead();
        if (head === undefined) return false;
        this.hasEnded = !head;
        this.#prefix.reset();
        this.#place = reader.flags === 0 && reader.remaining > 0 ? 'prefix' : this.#beginMessage();
        return true;
      }
      case 'prefix': {
        const run = envelopes.nextRun(1);
        if (run === undefined) return false;
        const isChunk = this.#prefix.take(run[0]!, reader.remaining);
        if (isChunk === true) this.#place = this.#beginChunk(reader.remaining);
        else if (isChunk === false) this.#place = this.#beginMessage();
        return true;
      }
      case 'chunk': {
        if (reader.remaining === 0) {
          this.#place = 'head';
          return true;
        }
        const run = envelopes.nextRun(this.#batches.room);
        if (run === undefined) return false;
        this.#batches.add(run);
        return true;
      }
      case 'message': {
        if (!this.#messages.gather()) return false;
        const decoded = this.#messages.decode(this.#form.readChunk);
        if (decoded instanceof Promise) {
          this.#place = 'decompressing';
          decoded.then(
            (chunk) => this.#goOn(() => chunk && this.#takeDecoded(chunk)),
            (error: unknown) =>
              this.#goOn(() => {
                throw error;
              }),
          );
          return false;
        }
        this.#place = 'head';
        if (decoded !== undefined) this.#takeDecoded(decoded);
        return true;
      }
      case 'decompressing':
        return false;
    }
  }

  #goOn(take: () => void): void {
    this.#place = 'head';
    try {
      take();
    } catch (reason) {
      this.#refusal ??= { reason };
    }
    this.source.advance();
  }

  #beginMessage(): Place {
    this.#messages.begin(this.#prefix.bytes);
    return 'message';
  }

  #beginChunk(bytes: number): Place {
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
