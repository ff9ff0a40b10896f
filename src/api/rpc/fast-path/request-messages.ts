// Reassembles and decompresses the messages of a fast-path request, within the limits of its method. A message is in
// pooled memory: it and everything that is decoded from it are valid until the next message begins, or until `release`.

import { type DescMessage, type DescMethod, fromBinary, type MessageShape } from '@bufbuild/protobuf';
import { Code, ConnectError } from '@connectrpc/connect';
import { compressedFlag } from '@connectrpc/connect/protocol';
import { callLimits } from '../../../base/limits/call.js';
import { freeBuffer } from '../../../base/node/buffers.js';
import { GrowingBuffer } from '../../../base/node/growing-buffer.js';
import type { CallWatch } from '../../auth/revocation-watch.js';
import { type ArrivalDeps, MessageArrival, type MessageMemory } from '../call/message-arrival.js';
import type { MessageEncoding } from '../call/message-compression.js';
import { type MessageCost, malformedMessage } from '../call/message-limits.js';
import { jsonOptionsOf } from '../call/method-rules.js';
import type { RpcProtocol } from '../call/protocols.js';
import { binaryMessage } from './json-messages.js';
import type { RequestEnvelopes } from './request-envelopes.js';

/** More bytes are needed. */
const waits = Symbol('waits');
/** The envelope contained no message. */
const nothing = Symbol('nothing');
/** Parses a message. If it uses the generated decoder, it must charge `cost` first, as `messageReader` does. */
type Read<T> = (bytes: Uint8Array, cost: MessageCost) => T | Promise<T>;
/** A message, or undefined at the end. */
type Step<T> = T | undefined | typeof waits | typeof nothing;

interface RequestMessagesDeps extends ArrivalDeps {
  readonly cost: MessageCost;
  /** The method, if its message arrives as JSON. */
  readonly jsonMethod: DescMethod | undefined;
  /** Confirms the message of `only`. The methods with more messages write no names. */
  readonly watch?: CallWatch | undefined;
}

export class RequestMessages implements MessageMemory {
  readonly envelopes: RequestEnvelopes;
  readonly #protocol: RpcProtocol;
  readonly #encoding: MessageEncoding | undefined;
  readonly #jsonMethod: DescMethod | undefined;
  readonly #watch: CallWatch | undefined;
  /** Charged with each message until the next one begins, or until `release`. */
  readonly #cost: MessageCost;
  /** Whether a message's head has been read, but not all its bytes. */
  #isInside = false;
  /** Whether the message waits for the budget or for the disk. */
  #isPaused = false;
  readonly #message = new GrowingBuffer();
  readonly #arrival: MessageArrival;
  /** Takes the place of `#message` if that was spooled. */
  #loaded: Uint8Array | undefined;

  constructor(
    envelopes: RequestEnvelopes,
    protocol: RpcProtocol,
    encoding: MessageEncoding | undefined,
    deps: RequestMessagesDeps,
  ) {
    this.#jsonMethod = deps.jsonMethod;
    this.#watch = deps.watch;
    this.#cost = deps.cost;
    this.#arrival = new MessageArrival(deps, deps.cost, this);
    this.envelopes = envelopes;
    this.#protocol = protocol;
    this.#encoding = encoding;
  }

  /**
   * Returns the next message, parsed by `read`, or undefined at the end. Returns a promise only if the message is
   * incomplete or compressed, or `read` is asynchronous. It watches the envelopes until then.
   */
  next<T>(read: Read<T>): Promise<T | undefined> | T | undefined {
    const step = this.#step(read);
    const isReady = step !== waits && step !== nothing && !(step instanceof Promise);
    return isReady ? step : this.#later(step, read);
  }

  async #later<T>(first: Step<T> | Promise<Step<T>>, read: Read<T>): Promise<T | undefined> {
    for (let step = first; ; step = this.#step(read)) {
      const taken = step instanceof Promise ? await step : step;
      if (taken === waits) {
        await this.#change();
      } else if (taken !== nothing) return taken;
    }
  }

  #step<T>(read: Read<T>): Step<T> | Promise<Step<T>> {
    if (!this.#isInside) {
      const head = this.envelopes.nextHead();
      if (head === undefined) return waits;
      if (!head) return undefined;
      this.release();
      this.#isInside = true;
    }
    if (!this.collect()) return waits;
    this.#isInside = false;
    const decoded = this.decode(read);
    return decoded instanceof Promise ? decoded.then((message) => message ?? nothing) : (decoded ?? nothing);
  }

  /** Reads a request that must have exactly one message. */
  async only<T>(kind: 'unary' | 'server-streaming', readBinary: Read<T>): Promise<T> {
    const read = this.#jsonMethod ? jsonReader(this.#jsonMethod, readBinary) : readBinary;
    if (!this.#protocol.hasEnvelopes) return this.#confirmed(read(await this.#wholeBody(), this.#cost));
    await this.#firstBytes();
    const first = this.next(read);
    const message = first instanceof Promise ? await first : first;
    if (message === undefined) throw miscounted(`missing input message for ${kind} method`);
    const second = this.next(read);
    const extra = second instanceof Promise ? await second : second;
    if (extra !== undefined) throw miscounted(`received extra input message for ${kind} method`);
    return this.#confirmed(message);
  }

  #confirmed<T>(message: T | Promise<T>): T | Promise<T> {
    if (message instanceof Promise) return message.then((read: T) => this.#confirmed(read));
    return this.#watch?.confirm()?.then(() => message) ?? message;
  }

  /** The decompressed message of a request without envelopes. */
  async #wholeBody(): Promise<Uint8Array> {
    while (!this.#collectUnframed()) await this.#change();
    const bytes = this.#loaded ?? this.#message.bytes;
    return this.#encoding === undefined ? bytes : this.#cost.decompress(bytes, this.#encoding);
  }

  #collectUnframed(): boolean {
    const { envelopes } = this;
    envelopes.throwIfFailed();
    while (!this.#isPaused) {
      const run = envelopes.nextUnframedRun(this.#cost.limits);
      if (run === undefined) return envelopes.hasEnded && this.#complete();
      const bytesMax = envelopes.unframedBytesMax(this.#cost.limits);
      this.#add(run, bytesMax, Math.max(0, bytesMax - envelopes.receivedBytes + envelopes.reader.heldBytes));
    }
    return false;
  }

  /** Resolves when the request is complete or fills the buffer, so that a small request waits only once. */
  #firstBytes(): Promise<void> {
    const { envelopes } = this;
    return new Promise((resolve) => {
      const check = () => {
        if (!envelopes.hasEnded && !envelopes.hasFailed && envelopes.reader.heldBytes < callLimits.fastPathHeldBytesMax)
          return;
        envelopes.watch(undefined);
        resolve();
      };
      envelopes.watch(check);
      check();
    });
  }

  /** Frees the last message. Neither its bytes nor anything decoded from them may be used afterwards. */
  release(): void {
    this.#cost.release();
    this.#arrival.release();
    this.#message.release();
    if (this.#loaded !== undefined) freeBuffer(this.#loaded);
    this.#loaded = undefined;
  }

  evict(): Uint8Array {
    const bytes = new Uint8Array(this.#message.bytes);
    this.#message.release();
    return bytes;
  }

  /** Starts collecting a message whose first bytes the caller has already taken. */
  begin(taken: Uint8Array): void {
    this.release();
    this.#message.append(taken, this.envelopes.reader.length);
  }

  /** Collects the available bytes of the current message. Returns whether it is complete. */
  collect(): boolean {
    const { envelopes } = this;
    if (this.#isPaused) envelopes.throwIfFailed();
    while (!this.#isPaused) {
      if (envelopes.reader.remaining === 0) return this.#complete();
      const run = envelopes.nextRun(envelopes.reader.remaining);
      if (run === undefined) return false;
      this.#add(run, envelopes.reader.length, envelopes.reader.remaining);
    }
    return false;
  }

  #add(run: Uint8Array, lengthMax: number, restBytesMax: number): void {
    this.#message.append(run, lengthMax);
    const waiting = this.#arrival.addPiece(run.length, restBytesMax);
    if (waiting !== undefined) this.#pauseUntil(waiting);
  }

  /** After the last byte: returns whether the message is in memory. */
  #complete(): boolean {
    if (this.#loaded !== undefined) return true;
    const loading = this.#arrival.end()?.then((message) => {
      this.#loaded = message;
    });
    if (loading !== undefined) this.#pauseUntil(loading);
    return loading === undefined;
  }

  /** Meanwhile the bytes stay in the envelopes, which pause the sender. */
  #pauseUntil(waiting: Promise<void>): void {
    this.#isPaused = true;
    waiting.then(
      () => {
        this.#isPaused = false;
        this.envelopes.wake();
      },
      (error: unknown) => this.envelopes.fail(error),
    );
  }

  /** Parses the collected message; undefined for an end-of-stream envelope. */
  decode<T>(read: Read<T>): Promise<T | undefined> | T | undefined {
    const { flags } = this.envelopes.reader;
    const bytes = this.#loaded ?? this.#message.bytes;
    const isEnd = this.#protocol.hasEnvelopes && (flags & this.#protocol.endFlag) !== 0;
    if ((flags & compressedFlag) === 0) return isEnd ? undefined : read(bytes, this.#cost);
    if (this.#encoding === undefined) {
      throw new ConnectError('received compressed envelope, but do not know how to decompress', Code.Internal);
    }
    return this.#cost.decompress(bytes, this.#encoding).then((plain) => (isEnd ? undefined : read(plain, this.#cost)));
  }

  #change(): Promise<void> {
    return new Promise((resolve) => {
      this.envelopes.watch(() => {
        this.envelopes.watch(undefined);
        resolve();
      });
      this.envelopes.resume();
    });
  }
}

function jsonReader<T>(method: DescMethod, readBinary: Read<T>): Read<T> {
  return (json, cost) => {
    cost.addFields(json, undefined);
    return readBinary(binaryMessage(method.input, json, jsonOptionsOf(method)), cost);
  };
}

function miscounted(how: string): ConnectError {
  return new ConnectError(`protocol error: ${how}`, Code.Unimplemented);
}

/** Returns a decoder that fails with the same errors as the general handler. */
export function messageReader<D extends DescMessage>(
  schema: D,
): (bytes: Uint8Array, cost: MessageCost) => MessageShape<D> {
  return (bytes, cost) => {
    cost.addFields(bytes, schema);
    try {
      return fromBinary(schema, bytes);
    } catch (error) {
      throw malformedMessage(error);
    }
  };
}
