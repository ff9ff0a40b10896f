// Copies a request body into batches for the store, driven by data events. The request is paused while a piece does not
// fit. Fails like `readBody`. The store may stop reading at any time.

import { finished, type Readable } from 'node:stream';
import { assert, CairnError } from '../../base/errors.js';
import { connectionLimits } from '../../base/limits/connection.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { freeBuffer } from '../../base/node/buffers.js';
import { BatchBuffers } from '../flow/batch-buffers.js';
import { BatchedSource, type BatchFeed } from '../flow/batched-source.js';
import type { Exchange } from './exchange.js';

/** Each batch is valid until the next is requested. The first read sends `100 Continue` if the client expects it. */
export function readBatches(exchange: Exchange, declared: number | undefined): BatchedSource {
  return new BodyBatches(exchange, declared).source;
}

/** The number of progress checks per stall timeout. */
const checksPerTimeout = 10;

class BodyBatches implements BatchFeed {
  readonly source: BatchedSource;
  hasEnded = false;
  readonly #exchange: Exchange;
  readonly #batches: BatchBuffers;
  /** The last piece, and its remainder that did not fit. */
  #piece: Uint8Array | undefined;
  #rest: Uint8Array | undefined;
  #isComplete = false;
  #failure: unknown;
  #receivedBytes = 0;
  /** The byte count at the last progress check, and the number of consecutive checks without progress. */
  #seenBytes = 0;
  #idleChecks = 0;
  #cancelWatch: (() => void) | undefined;
  #stopListening: (() => void) | undefined;

  constructor(exchange: Exchange, declared: number | undefined) {
    this.#exchange = exchange;
    this.#batches = new BatchBuffers(declared ?? protocolLimits.blobBytesMax, exchange.memory);
    this.source = new BatchedSource(this, this.#batches);
  }

  onRead(): void {
    this.#stopListening ??= this.#listen();
  }

  #listen(): () => void {
    const { request, response, expectsContinue } = this.#exchange;
    const take = (piece: Uint8Array) => this.#take(piece);
    const cleanUp = finished(request as Readable, { writable: false }, (cause) => {
      if (cause != null || !request.complete) this.#end(interrupted(cause));
      else void this.#endIfConfirmed();
    });
    this.#exchange.onRevoked = (reason) => this.#end(reason);
    request.on('data', take);
    if (expectsContinue) response.writeContinue();
    this.#watch();
    return () => {
      request.off('data', take);
      cleanUp();
    };
  }

  #take(piece: Uint8Array): void {
    assert(this.#rest === undefined, 'a paused request emits no data');
    this.#piece = piece;
    this.#rest = piece;
    this.#receivedBytes += piece.length;
    this.#exchange.bytesIn += piece.length;
    this.source.advance();
    if (this.#rest !== undefined) this.#exchange.request.pause();
  }

  async #endIfConfirmed(): Promise<void> {
    try {
      const confirming = this.#exchange.confirm();
      if (confirming !== undefined) await confirming;
      this.#end(undefined);
    } catch (error) {
      this.#end(error);
    }
  }

  #end(failure: unknown): void {
    this.#cancelWatch?.();
    this.#isComplete = true;
    this.#failure ??= failure;
    this.source.advance();
  }

  /** Fails the upload if the client stalls without backpressure. Polling is cheaper than a timer per piece. */
  #watch(): void {
    this.#cancelWatch = this.#exchange.clock.after(
      connectionLimits.stalledBodyMillisecondsMax / checksPerTimeout,
      () => {
        const isIdle = this.#receivedBytes === this.#seenBytes && this.#rest === undefined;
        this.#idleChecks = isIdle ? this.#idleChecks + 1 : 0;
        this.#seenBytes = this.#receivedBytes;
        if (this.#idleChecks < checksPerTimeout) this.#watch();
        else this.#end(new CairnError('timeout', 'the upload stalled'));
      },
    );
  }

  fill(): void {
    if (this.#failure !== undefined) throw this.#failure;
    while (this.#rest !== undefined && !this.#batches.isFull) {
      if (this.#receivedBytes > protocolLimits.blobBytesMax) {
        throw new CairnError('too_large', `a blob must not exceed ${protocolLimits.blobBytesMax} bytes`);
      }
      if (this.#batches.freeBytes === 0)
        throw new CairnError('invalid_argument', 'the body is longer than its Content-Length');
      this.#rest = this.#batches.add(this.#rest);
      if (this.#rest === undefined) freeBuffer(this.#piece!);
    }
    this.hasEnded = this.#isComplete && this.#rest === undefined;
  }

  resume(): void {
    const { request } = this.#exchange;
    if (this.#rest === undefined && request.isPaused()) request.resume();
  }

  leave(): void {
    this.#cancelWatch?.();
    this.#batches.close();
    this.#stopListening?.();
    // After the response the rest of the request is discarded, so it must not be paused then.
    if (!this.#isComplete && !this.#exchange.response.writableEnded) this.#exchange.request.pause();
  }
}

function interrupted(cause: unknown): CairnError {
  return new CairnError('canceled', 'the upload was interrupted', { cause });
}
