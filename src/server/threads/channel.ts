// Typed remote calls between two threads. One side exposes a service, a plain object with methods; the other calls it through
// a proxy. Calls run concurrently and may finish in any order. All messages of one turn of the event loop travel in one
// `postMessage`, which costs more than most calls do.
//
// Arguments and results are plain data. Three kinds of argument are special:
//   - A `Uint8Array` over part of an unshared buffer is copied, also in a result: cloning would send all of it.
//   - An `ArrayBuffer` that is itself an argument of a call is transferred: the caller loses it. See `giveBack`.
//   - An `AbortSignal` as the last argument is forwarded. The service's signal also aborts when the channel ends.

import {
  MessageChannel,
  type MessagePort,
  receiveMessageOnPort,
  Worker,
  type WorkerOptions,
} from 'node:worker_threads';
import { CairnError, type ErrorCode, type ErrorReason, type ErrorSubject, isError } from '../../base/errors.js';
import { TransientMap } from '../../base/memory/transient-map.js';
import { addToPool } from '../../base/node/buffers.js';

/** Distinct lookups of one turn that a worker's later requests can join. */
const coalescedCallsCountMax = 16;

/** A service as its caller sees it: every method is asynchronous. */
export type Remote<Service> = {
  readonly [Name in keyof Service]: Service[Name] extends (...args: infer Args) => infer Result
    ? (...args: Args) => Promise<Awaited<Result>>
    : never;
};

/** A service whose methods are called without waiting for a result. */
export type Notifier<Service> = {
  readonly [Name in keyof Service]: Service[Name] extends (...args: infer Args) => unknown
    ? (...args: Args) => void
    : never;
};

export interface PlainError {
  readonly code: ErrorCode;
  readonly message: string;
  readonly subject: ErrorSubject | undefined;
  readonly limit?: CairnError['limit'];
  readonly reason?: ErrorReason | undefined;
  readonly publicMessage?: string | undefined;
}

/** Arrays, because cloning the names of an object's properties costs more than cloning their values. */
type Message =
  | readonly [kind: 'call', id: number, service: string, method: string, args: unknown[], hasSignal: boolean]
  | readonly [kind: 'notify', service: string, method: string, args: unknown[]]
  | readonly [kind: 'cancel', id: number]
  | readonly [kind: 'result', id: number, result: unknown]
  | readonly [kind: 'failure', id: number, error: PlainError]
  | readonly [kind: 'memory', memory: ArrayBuffer];

const givenBack = new WeakSet<ArrayBuffer>();

/**
 * For a service that is done with a transferred argument. If the call succeeds, the memory moves to the pool of the caller's
 * thread, which saves that thread the page faults of new memory.
 */
export function giveBack(memory: ArrayBuffer): void {
  givenBack.add(memory);
}

type Method = (...args: readonly unknown[]) => unknown;

/**
 * Starts a thread, and returns it with a channel that ends when it exits. The thread finds the other port in
 * `workerData.port`. Its `parentPort` would not do, because `node --watch` and tracing agents also post there.
 */
export function startThread<Local, Peer>(script: URL, data: object, options: WorkerOptions = {}) {
  const { port1, port2 } = new MessageChannel();
  const transferList = [port2, ...(options.transferList ?? [])];
  const thread = new Worker(script, { ...options, workerData: { ...data, port: port2 }, transferList });
  const channel = new Channel<Local, Peer>(port1);
  thread.once('exit', () => {
    // The thread's last calls must begin before its owner releases what it has held.
    for (let last = receiveMessageOnPort(port1); last; last = receiveMessageOnPort(port1))
      port1.emit('message', last.message);
    channel.end();
  });
  return { thread, channel };
}

/** `Local` maps names to the services of this thread, `Peer` to those of the other. */
export class Channel<Local, Peer> {
  readonly #port: MessagePort;
  readonly #services = new Map<string, Record<string, Method>>();
  readonly #pending = new TransientMap<PromiseWithResolvers<unknown>>();
  /** The signals of incoming calls in flight. */
  readonly #aborts = new Map<number, AbortController>();
  #outbox: Message[] = [];
  #transfer: ArrayBuffer[] = [];
  /** Defined while a flush is scheduled. */
  #beforeSend: (() => void)[] | undefined;
  #nextId = 0;
  #ended: CairnError | undefined;

  constructor(port: MessagePort) {
    this.#port = port;
    port.on('message', (messages: readonly Message[]) => {
      for (const message of messages) this.#receive(message);
    });
  }

  /** The service must be exposed before the other thread calls it. */
  expose<Name extends keyof Local & string>(name: Name, service: Local[Name]): void {
    this.#services.set(name, service as Record<string, Method>);
  }

  /** Calls fail with the error code of the service, or with `unavailable` once the channel has ended. */
  proxy<Name extends keyof Peer & string>(service: Name): Remote<Peer[Name]> {
    return methodsOf((method, args) => this.#call(service, method, args));
  }

  /**
   * Wraps a method of a proxy that only reads, so that equal calls of one turn share one message and its result. Each of
   * them precedes the message, so it still sees every change that was acknowledged before it.
   */
  coalesce<Args extends readonly (string | number | undefined)[], Result>(
    read: (...args: Args) => Promise<Result>,
  ): (...args: Args) => Promise<Result> {
    let unsent: { readonly args: Args; readonly result: Promise<Result> }[] = [];
    const forget = () => {
      unsent = [];
    };
    return (...args) => {
      const same = unsent.find(
        (call) => call.args.length === args.length && args.every((arg, i) => arg === call.args[i]),
      );
      if (same !== undefined) return same.result;
      if (unsent.length === 0) this.beforeSend(forget);
      const result = read(...args);
      if (unsent.length < coalescedCallsCountMax) unsent.push({ args, result });
      return result;
    };
  }

  /** Notifications arrive in order with all other messages. They are dropped once the channel has ended. */
  notifier<Name extends keyof Peer & string>(service: Name): Notifier<Peer[Name]> {
    return methodsOf((method, args) => {
      if (this.#ended === undefined) this.#send(['notify', service, method, detached(args)]);
    });
  }

  /** Call this when the other thread has exited. */
  end(): void {
    this.#ended ??= new CairnError('unavailable', 'the other thread has exited');
    for (const { reject } of this.#pending.values()) reject(this.#ended);
    this.#pending.clear();
    for (const abort of this.#aborts.values()) abort.abort();
  }

  #call(service: string, method: string, args: unknown[]): Promise<unknown> {
    if (this.#ended !== undefined) return Promise.reject(this.#ended);
    const signal = args.at(-1) instanceof AbortSignal ? (args.pop() as AbortSignal) : undefined;
    const id = this.#nextId++;
    const pending = Promise.withResolvers<unknown>();
    const { promise } = pending;
    this.#pending.set(id, pending);
    for (const arg of args) if (arg instanceof ArrayBuffer) this.#transfer.push(arg);
    this.#send(['call', id, service, method, detached(args), signal !== undefined]);
    if (signal === undefined) return promise;
    const cancel = () => this.#send(['cancel', id]);
    if (signal.aborted) cancel();
    else signal.addEventListener('abort', cancel);
    return promise.finally(() => signal.removeEventListener('abort', cancel));
  }

  #send(message: Message): void {
    this.#scheduleFlush();
    this.#outbox.push(message);
  }

  /** Calls back at the end of this turn. The calls that the callback makes travel with the others of the turn. */
  beforeSend(callback: () => void): void {
    this.#scheduleFlush().push(callback);
  }

  #scheduleFlush(): (() => void)[] {
    if (this.#beforeSend === undefined) setImmediate(() => this.#flush());
    this.#beforeSend ??= [];
    return this.#beforeSend;
  }

  #flush(): void {
    for (const callback of this.#beforeSend!) callback();
    this.#beforeSend = undefined;
    const [messages, transfer] = [this.#outbox, this.#transfer];
    this.#outbox = [];
    this.#transfer = [];
    if (messages.length > 0) this.#port.postMessage(messages, transfer);
  }

  #receive(message: Message): void {
    if (message[0] === 'call') void this.#serve(message);
    else if (message[0] === 'notify') this.#invoke(message[1], message[2], message[3]);
    else if (message[0] === 'cancel') this.#aborts.get(message[1])?.abort();
    else if (message[0] === 'memory') addToPool(message[1]);
    else {
      const pending = this.#pending.get(message[1]);
      this.#pending.delete(message[1]);
      if (message[0] === 'result') pending?.resolve(message[2]);
      else pending?.reject(fromPlainError(message[2]));
    }
  }

  async #serve([, id, service, method, args, hasSignal]: Message & { 0: 'call' }): Promise<void> {
    const abort = hasSignal ? new AbortController() : undefined;
    if (abort !== undefined) this.#aborts.set(id, abort);
    try {
      const result = detached(await this.#invoke(service, method, abort ? [...args, abort.signal] : args));
      for (const arg of args) {
        if (!(arg instanceof ArrayBuffer && givenBack.has(arg))) continue;
        this.#transfer.push(arg);
        this.#send(['memory', arg]);
      }
      this.#send(['result', id, result]);
    } catch (error) {
      this.#send(['failure', id, toPlainError(error)]);
    } finally {
      this.#aborts.delete(id);
    }
  }

  #invoke(service: string, method: string, args: readonly unknown[]): unknown {
    return this.#services.get(service)![method]!(...args);
  }
}

export function toPlainError(error: unknown): PlainError {
  if (!(error instanceof CairnError)) {
    return { code: 'internal', message: isError(error) ? error.message : String(error), subject: undefined };
  }
  const { code, message, subject, reason, publicMessage, limit } = error;
  return { code, message, subject, reason, publicMessage, limit };
}

export function fromPlainError({ code, message, ...details }: PlainError): CairnError {
  return new CairnError(code, message, details);
}

/** An object that has every method but `then`, so that it is not mistaken for a promise. It cannot be spread. */
function methodsOf<T>(invoke: (method: string, args: unknown[]) => unknown): T {
  const get = (_target: object, name: string | symbol) =>
    typeof name === 'string' && name !== 'then' ? (...args: unknown[]) => invoke(name, args) : undefined;
  return new Proxy({}, { get }) as T;
}

/** Replaces each view of a larger buffer, at any depth of arrays and plain objects, by a copy. Shared memory stays shared. */
function detached<T>(value: T): T {
  if (typeof value !== 'object' || value === null) return value;
  if (value instanceof Uint8Array) {
    const isView = value.length < value.buffer.byteLength && !(value.buffer instanceof SharedArrayBuffer);
    return isView ? (new Uint8Array(value) as T) : value;
  }
  if (Array.isArray(value)) return value.map(detached) as T;
  if (Object.getPrototypeOf(value) !== Object.prototype) return value;
  const copy = { ...value };
  for (const key in copy) copy[key] = detached(copy[key]);
  return copy;
}
