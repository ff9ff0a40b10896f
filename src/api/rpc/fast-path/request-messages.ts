// Whole messages of a request: decompressed where they are compressed, and within the limits of their method.

import { type DescMessage, fromBinary, type MessageShape } from '@bufbuild/protobuf';
import { Code, ConnectError } from '@connectrpc/connect';
import { compressedFlag } from '@connectrpc/connect/protocol';
import { limits } from '../../../base/limits.js';
import { RunList } from '../../flow/run-list.js';
import { type MessageCost, malformedMessage } from '../call/message-limits.js';
import type { LaneProtocol } from '../call/protocols.js';
import type { MessageMemory } from './message-memory.js';
import type { RequestEnvelopes } from './request-envelopes.js';

/** More bytes have to come. */
const waits = Symbol('waits');
/** An envelope was taken that holds no message. */
const nothing = Symbol('nothing');
/** Makes something of a message. If it decodes the message, it must charge `cost` first, as `messageReader` does. */
type Read<T> = (bytes: Uint8Array, cost: MessageCost) => T | Promise<T>;
/** A message, or undefined at the end. */
type Step<T> = T | undefined | typeof waits | typeof nothing;

export class RequestMessages {
  readonly envelopes: RequestEnvelopes;
  readonly #protocol: LaneProtocol;
  /** The request names gzip as its encoding. */
  readonly #isGzip: boolean;
  readonly #memory: MessageMemory;
  /** Has each message until the next one begins, or until `release`. */
  readonly #cost: MessageCost;
  /** The head of a message has been read, but not all of its bytes. */
  #isInside = false;
  /** The runs of the message under way. */
  #runs = new RunList();
  /** The last message that was put together. */
  #joined: Uint8Array | undefined;

  constructor(
    envelopes: RequestEnvelopes,
    protocol: LaneProtocol,
    isGzip: boolean,
    { memory, cost }: { readonly memory: MessageMemory; readonly cost: MessageCost },
  ) {
    this.#cost = cost;
    this.envelopes = envelopes;
    this.#protocol = protocol;
    this.#isGzip = isGzip;
    this.#memory = memory;
  }

  /**
   * The next message as `read` makes it; undefined at the end. A promise only when the message has not come yet, was compressed,
   * or is read in steps; until it resolves, it uses the envelopes' `onChange`.
   */
  next<T>(read: Read<T>): Promise<T | undefined> | T | undefined {
    const step = this.#step(read);
    const isAnswer = step !== waits && step !== nothing && !(step instanceof Promise);
    return isAnswer ? step : this.#later(step, read);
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
      this.#cost.release();
      this.#isInside = true;
    }
    if (!this.gather()) return waits;
    this.#isInside = false;
    const decoded = this.decode(read);
    return decoded instanceof Promise ? decoded.then((message) => message ?? nothing) : (decoded ?? nothing);
  }

  /** The message of a request that must have exactly one. */
  async only<T>(kind: 'unary' | 'server-streaming', read: Read<T>): Promise<T> {
    await this.#arrival();
    const first = this.next(read);
    const message = first instanceof Promise ? await first : first;
    if (message === undefined) throw miscounted(`missing input message for ${kind} method`);
    const second = this.next(read);
    const extra = second instanceof Promise ? await second : second;
    if (extra !== undefined) throw miscounted(`received extra input message for ${kind} method`);
    return message;
  }

  /** Resolves when the whole request is here, or as much as may be held unread. A small request then needs no further waiting. */
  #arrival(): Promise<void> {
    const { envelopes } = this;
    return new Promise((resolve) => {
      envelopes.onChange = () => {
        if (!envelopes.hasEnded && !envelopes.hasFailed && envelopes.reader.heldBytes < limits.fastPathHeldBytesMax)
          return;
        envelopes.onChange = () => {};
        resolve();
      };
      envelopes.onChange();
    });
  }

  /** Gives back the memory of the last message. Its bytes, and what was decoded from them, must not be used any more. */
  release(): void {
    this.#cost.release();
    if (this.#joined !== undefined) this.#memory.release(this.#joined);
    this.#joined = undefined;
  }

  /** Begins the gathering of a message whose first bytes were taken already. */
  begin(taken: Uint8Array): void {
    this.#cost.release();
    this.#runs = new RunList();
    if (taken.length > 0) this.#runs.push(taken);
  }

  /** Takes what has come of the message under way. Answers whether that was the rest of it. */
  gather(): boolean {
    const { envelopes } = this;
    while (envelopes.reader.remaining > 0) {
      const run = envelopes.nextRun(envelopes.reader.remaining);
      if (run === undefined) return false;
      this.#cost.add(run.length);
      this.#runs.push(run);
    }
    return true;
  }

  /** The gathered message; undefined for the sender's end. A promise only when it was compressed, or is read in steps. */
  decode<T>(read: Read<T>): Promise<T | undefined> | T | undefined {
    const { flags } = this.envelopes.reader;
    const { runs } = this.#runs;
    const bytes = runs.length === 1 ? runs[0]! : this.#memory.join(runs);
    this.#joined = runs.length === 1 ? undefined : bytes;
    this.#runs = new RunList();
    const isEnd = this.#protocol.endFlag !== 0 && (flags & this.#protocol.endFlag) === this.#protocol.endFlag;
    if ((flags & compressedFlag) === 0) return isEnd ? undefined : read(bytes, this.#cost);
    if (!this.#isGzip) {
      throw new ConnectError('received compressed envelope, but do not know how to decompress', Code.Internal);
    }
    return this.#cost.gunzip(bytes).then((plain) => (isEnd ? undefined : read(plain, this.#cost)));
  }

  #change(): Promise<void> {
    return new Promise((resolve) => {
      this.envelopes.onChange = () => {
        this.envelopes.onChange = () => {};
        resolve();
      };
      this.envelopes.resume();
    });
  }
}

function miscounted(how: string): ConnectError {
  return new ConnectError(`protocol error: ${how}`, Code.Unimplemented);
}

/** A function that decodes messages of one type, and fails with the same error as the general handler. */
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
