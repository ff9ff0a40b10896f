// Receives the messages of a WebSocket, one at a time. `ws` would keep an incomplete message in memory, so the inbox takes
// over the socket's reads. It limits, charges and spools a message's frames like any request, and gives them to `ws` when they are
// complete. Control frames pass at once. The socket is paused while a message waits for its consumer, the budget or the disk.

import type { Socket } from 'node:net';
import { Code, ConnectError } from '@connectrpc/connect';
import type { WebSocket } from 'ws';
import type { ByteBudget } from '../../../base/async/byte-budget.js';
import { CairnError } from '../../../base/errors.js';
import { connectionLimits } from '../../../base/limits/connection.js';
import { freeBuffer } from '../../../base/node/buffers.js';
import { kib } from '../../../base/units.js';
import { asConnectError } from '../../common/error-map.js';
import { callerStalled } from '../../flow/cut-off.js';
import { HeldBytes } from '../../flow/held-bytes.js';
import { joinAndFree, RunList } from '../../flow/run-list.js';
import { type ArrivalDeps, MessageArrival, type MessageMemory } from '../../rpc/call/message-arrival.js';
import { MessageCost, type MessageLimits, messageTooLong } from '../../rpc/call/message-limits.js';
import { FrameSplitter } from './frame-splitter.js';

/** The first message, which has the headers. Node has the same limit for those of HTTP/1.1. */
const firstMessageBytesMax = 16 * kib;
/** What the frames of a message may add to its length. The handler checks the length itself. */
const framingBytesMax = 64 * kib;

export interface Message {
  /** With the marker. */
  readonly bytes: Buffer;
  readonly isBinary: boolean;
}

export interface InboxDeps extends ArrivalDeps {
  readonly webSocket: WebSocket;
  readonly socket: Socket;
  readonly messageBudget: ByteBudget;
  readonly limits: MessageLimits;
  onMessage(): void;
  onFailure(error: unknown): void;
}

export class Inbox implements MessageMemory {
  /** The complete message that waits for its consumer. */
  message: Message | undefined;
  readonly #deps: InboxDeps;
  readonly #held: HeldBytes;
  readonly #cost: MessageCost;
  readonly #arrival: MessageArrival;
  readonly #splitter = new FrameSplitter();
  /** The listener with which `ws` would read the socket. */
  readonly #parser: (read: Buffer) => void;
  /** What the splitter has not taken yet. */
  readonly #reads: Uint8Array[] = [];
  #state: 'first' | 'open' | 'closed' = 'first';
  /** Whether the message waits for the budget or for the disk. */
  #isWaiting = false;
  /** The frames of the incomplete message that are in memory, and the length of all. */
  #frames = new RunList();
  #framesBytes = 0;
  /** The buffer that contains `message`. */
  #memory: Uint8Array | undefined;
  #cancelDeadline: (() => void) | undefined;

  constructor(deps: InboxDeps) {
    this.#deps = deps;
    this.#held = new HeldBytes(deps.messageBudget, deps.clock);
    this.#cost = new MessageCost(deps.limits, this.#held);
    this.#arrival = new MessageArrival(deps, this.#cost, this, 'frames');
    this.#parser = deps.socket.listeners('data').at(-1) as (read: Buffer) => void;
    deps.socket.on('data', (read: Buffer) => {
      this.#reads.push(read);
      this.#proceed();
    });
    deps.socket.off('data', this.#parser);
    this.#setDeadline(connectionLimits.anonymousStallMillisecondsMax);
  }

  /** Drops the message, and frees its bytes. */
  shift(): void {
    if (this.message === undefined) return;
    freeBuffer(this.#memory!);
    this.#release();
    this.#proceed();
  }

  /** Drops all messages, and those that follow. The client may not read the end of the call until it has sent everything. */
  close(): void {
    this.#state = 'closed';
    this.#frames = new RunList();
    this.#cancelDeadline?.();
    this.#release();
    this.#held.release();
    queueMicrotask(() => this.#proceed());
  }

  evict(): Uint8Array {
    return joinAndFree(this.#takeFrames());
  }

  #takeFrames(): readonly Uint8Array[] {
    const { runs } = this.#frames;
    this.#frames = new RunList();
    return runs;
  }

  #release(): void {
    this.message = undefined;
    this.#memory = undefined;
    this.#isWaiting = false;
    this.#cost.release();
    this.#arrival.release();
  }

  get #isPaused(): boolean {
    return this.#isWaiting || this.message !== undefined;
  }

  #proceed(): void {
    try {
      while (!this.#isPaused && this.#reads.length > 0) this.#takeRun(this.#reads.shift()!);
    } catch (error) {
      this.#fail(error);
    }
    if (this.#isPaused) this.#deps.webSocket.pause();
    else this.#deps.webSocket.resume();
  }

  #takeRun(read: Uint8Array): void {
    const { bytes, isControl, restBytesMax } = this.#splitter.take(read);
    if (bytes.length < read.length) this.#reads.unshift(read.subarray(bytes.length));
    if (isControl) this.#parse(bytes);
    else if (this.#state === 'closed') freeBuffer(bytes);
    else if (restBytesMax === 0) this.#addLast(bytes);
    else this.#add(bytes, restBytesMax);
  }

  #add(run: Uint8Array, restBytesMax: number): void {
    const { limits } = this.#deps;
    this.#framesBytes += run.length;
    if (this.#framesBytes > firstMessageBytesMax) {
      if (this.#state === 'first') throw headersTooLong();
      // A stream may be idle between messages, and its handler cannot see that one has begun.
      this.#setDeadline(connectionLimits.stalledBodyMillisecondsMax);
    }
    const allowedBytes = limits.bytesMax + framingBytesMax - this.#framesBytes;
    if (allowedBytes < 0) throw messageTooLong(limits);
    // A short view would keep its whole read in memory.
    this.#frames.push(2 * run.length < run.buffer.byteLength ? new Uint8Array(run) : run);
    const waiting = this.#arrival.addPiece(run.length, Math.min(restBytesMax, allowedBytes));
    if (waiting !== undefined) this.#pauseUntil(waiting);
  }

  /** The last run is not charged, so a message that fits into one read never waits. */
  #addLast(run: Uint8Array): void {
    this.#frames.push(run);
    this.#framesBytes = 0;
    this.#cancelDeadline?.();
    this.#cancelDeadline = undefined;
    const loading = this.#arrival.end();
    if (loading === undefined) this.#deliver(this.#takeFrames());
    else this.#pauseUntil(loading, (frames) => this.#deliver([frames]));
  }

  #deliver(frames: readonly Uint8Array[]): void {
    if (this.#state === 'closed') return;
    const { webSocket } = this.#deps;
    const keep = (bytes: Buffer, isBinary: boolean) => {
      this.message = { bytes, isBinary };
    };
    // `ws` also parses the unread bytes of a closed socket, which may begin in the middle of a frame.
    webSocket.on('message', keep);
    for (const run of frames) this.#parse(run);
    webSocket.off('message', keep);
    // The frames were invalid, or the socket has ended.
    if (this.message === undefined) {
      this.close();
      return;
    }
    const { bytes } = this.message;
    this.#memory = frames.find((run) => run.buffer === bytes.buffer) ?? bytes;
    for (const run of frames) if (run !== this.#memory) freeBuffer(run);
    if (this.#state === 'first' && bytes.length > firstMessageBytesMax) throw headersTooLong();
    this.#state = 'open';
    this.#deps.onMessage();
  }

  #parse({ buffer, byteOffset, length }: Uint8Array): void {
    const { socket } = this.#deps;
    if (socket.readable) this.#parser.call(socket, Buffer.from(buffer, byteOffset, length));
  }

  /** The wait ends before `onResult` runs, because the consumer of a delivered message may start the next wait. */
  #pauseUntil<T>(waiting: Promise<T>, onResult?: (result: T) => void): void {
    this.#isWaiting = true;
    waiting
      .then((result) => {
        this.#isWaiting = false;
        onResult?.(result);
        this.#proceed();
      })
      .catch((error: unknown) => this.#fail(error));
  }

  #fail(error: unknown): void {
    this.#deps.onFailure(error instanceof CairnError ? asConnectError(error) : error);
  }

  #setDeadline(milliseconds: number): void {
    this.#cancelDeadline ??= this.#deps.clock.after(milliseconds, () => this.#fail(callerStalled()));
  }
}

function headersTooLong(): ConnectError {
  return new ConnectError(`the headers must not exceed ${firstMessageBytesMax} bytes`, Code.ResourceExhausted);
}
