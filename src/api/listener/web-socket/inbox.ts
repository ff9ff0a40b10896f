// The messages that a WebSocket has received, and the bounds on their memory. `ws` reports only whole messages, so the inbox
// also watches the socket's reads, to limit and charge a message while it arrives. It does not count the read in which the
// previous message ended. The socket is paused while a message waits for its consumer, or for the budget.

import type { Socket } from 'node:net';
import { Code, ConnectError } from '@connectrpc/connect';
import type { WebSocket } from 'ws';
import type { ByteBudget } from '../../../base/async/byte-budget.js';
import type { Clock } from '../../../base/clock.js';
import { connectionLimits } from '../../../base/limits/connection.js';
import { memoryLimits } from '../../../base/limits/memory.js';
import { freeBuffer } from '../../../base/node/buffers.js';
import { kib } from '../../../base/units.js';
import { callerStalled } from '../../flow/cut-off.js';
import { HeldBytes } from '../../flow/held-bytes.js';
import { MessageCost, type MessageLimits, messageTooLong } from '../../rpc/call/message-limits.js';

/** The first message, which has the headers. Node has the same limit for those of HTTP/1.1. */
const firstMessageBytesMax = 16 * kib;
/** What the frames of a message may add to its length. The handler checks the length itself. */
const framingBytesMax = 64 * kib;
const controlFrameHeadBytes = 6;

export interface Message {
  /** With the marker. */
  readonly bytes: Buffer;
  readonly isBinary: boolean;
}

export interface InboxDeps {
  readonly webSocket: WebSocket;
  readonly socket: Socket;
  readonly clock: Clock;
  readonly messageBudget: ByteBudget;
  readonly limits: MessageLimits;
  onMessage(): void;
  onFailure(error: unknown): void;
}

export class Inbox {
  readonly #deps: InboxDeps;
  readonly #held: HeldBytes;
  readonly #cost: MessageCost;
  readonly #messages: Message[] = [];
  #state: 'first' | 'open' | 'closed' = 'first';
  /** The bytes of the incomplete message. */
  #partBytes = 0;
  /** Its long reads, to be freed at its end. The references are weak, because `ws` may have copied a read before that. */
  #reads: WeakRef<Buffer>[] = [];
  /** What `ws` has found in the current read. */
  #hasEndedMessage = false;
  #controlBytes = 0;
  #cancelDeadline: (() => void) | undefined;

  constructor(deps: InboxDeps) {
    this.#deps = deps;
    this.#held = new HeldBytes(deps.messageBudget, deps.clock);
    this.#cost = new MessageCost(deps.limits, this.#held);
    const countControl = ({ length }: Buffer) => {
      this.#controlBytes += controlFrameHeadBytes + length;
    };
    deps.webSocket.on('message', (bytes: Buffer, isBinary) => this.#add({ bytes, isBinary }));
    deps.webSocket.on('ping', countControl).on('pong', countControl);
    // This runs after the listener of `ws`.
    deps.socket.on('data', (read: Buffer) => this.#count(read));
    this.#setDeadline(connectionLimits.anonymousStallMillisecondsMax);
  }

  get oldest(): Message | undefined {
    return this.#messages[0];
  }

  /** Drops the oldest message, and frees its bytes. */
  shift(): void {
    const message = this.#messages.shift();
    if (message === undefined) return;
    freeBuffer(message.bytes);
    if (this.#messages.length > 0) return;
    this.#cost.release();
    this.#deps.webSocket.resume();
  }

  /** Drops all messages, and those that follow. */
  close(): void {
    this.#state = 'closed';
    this.#messages.length = 0;
    this.#reads = [];
    this.#cancelDeadline?.();
    this.#deps.webSocket.resume();
    // `ws` keeps an incomplete message for as long as the connection lasts.
    if (this.#partBytes === 0 || this.#deps.socket.destroyed) this.#held.release();
    else this.#deps.socket.once('close', () => this.#held.release());
    this.#held.cancel();
  }

  #add(message: Message): void {
    for (const reference of this.#reads.splice(0)) {
      const read = reference.deref();
      if (read !== undefined && read.buffer !== message.bytes.buffer) freeBuffer(read);
    }
    this.#partBytes = 0;
    this.#hasEndedMessage = true;
    this.#cancelDeadline?.();
    this.#cancelDeadline = undefined;
    if (this.#state === 'first' && message.bytes.length > firstMessageBytesMax) this.#deps.onFailure(headersTooLong());
    if (this.#state === 'closed') return;
    this.#state = 'open';
    this.#cost.endPieces();
    this.#messages.push(message);
    this.#deps.webSocket.pause();
    this.#deps.onMessage();
  }

  #count(read: Buffer): void {
    const bytes = this.#hasEndedMessage ? 0 : read.length - this.#controlBytes;
    this.#hasEndedMessage = false;
    this.#controlBytes = 0;
    this.#partBytes = Math.max(0, this.#partBytes + bytes);
    if (bytes <= 0) return;
    if (this.#state === 'open') {
      if (bytes >= memoryLimits.freedBufferBytesMin) this.#reads.push(new WeakRef(read));
      this.#charge(bytes).catch(this.#deps.onFailure);
    } else if (this.#partBytes > firstMessageBytesMax) {
      if (this.#state === 'first') this.#deps.onFailure(headersTooLong());
      // The client may not read the end of the call until it has sent everything. `ws` must not collect that.
      this.#deps.socket.removeAllListeners('data').on('data', freeBuffer).resume();
    }
  }

  async #charge(bytes: number): Promise<void> {
    const { limits, webSocket } = this.#deps;
    const restBytesMax = limits.bytesMax + framingBytesMax - this.#partBytes;
    if (restBytesMax < 0) throw messageTooLong(limits);
    // A stream may be idle between messages, and its handler cannot see that one has begun.
    if (this.#partBytes > firstMessageBytesMax) this.#setDeadline(connectionLimits.stalledBodyMillisecondsMax);
    const charging = this.#cost.addPiece(bytes, restBytesMax, 'frames');
    if (charging === undefined) return;
    webSocket.pause();
    await charging;
    webSocket.resume();
  }

  #setDeadline(milliseconds: number): void {
    this.#cancelDeadline ??= this.#deps.clock.after(milliseconds, () => this.#deps.onFailure(callerStalled()));
  }
}

function headersTooLong(): ConnectError {
  return new ConnectError(`the headers must not exceed ${firstMessageBytesMax} bytes`, Code.ResourceExhausted);
}
