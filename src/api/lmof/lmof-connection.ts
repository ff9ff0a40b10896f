// Serves one LMOF connection. Requests are pipelined: they are read in order, and each response is sent when ready,
// under its request id. Reading pauses while `lmofRequestsCountMax` requests are in flight, during AUTH, which changes
// the connection's identity, and during a version 2 upload, whose body is still arriving.
//
// The connection ends when the peer closes it, is idle for too long, or breaks the framing.

import type { Duplex } from 'node:stream';
import type { ByteBudget } from '../../base/async/byte-budget.js';
import type { Clock } from '../../base/clock.js';
import { CairnError, type ErrorCode, errorCode } from '../../base/errors.js';
import { callLimits } from '../../base/limits/call.js';
import type { Principal } from '../auth/principal.js';
import type { CallWatch } from '../auth/revocation-watch.js';
import { toLumeoError } from '../common/error-map.js';
import { HeldBytes } from '../flow/held-bytes.js';
import type { Codec } from './codec.js';
import { decodeHeader, type Header, headerBytes } from './header.js';
import type { AnyRequest, AnyResponse } from './lmof-messages.js';
import { MessageBody } from './message-body.js';
import { type Action, actionOf } from './message-types.js';
import { SocketReader } from './socket-reader.js';
import { SocketWriter } from './socket-writer.js';
import { version1 } from './version1.js';
import { version2 } from './version2.js';

/** Concurrent requests per connection. At the limit, the server stops reading from it. */
export const lmofRequestsCountMax = 32;
/** Idle timeout of a connection. */
export const lmofIdleMillisecondsMax = 120_000;

const codecs = new Map([version1, version2].map((codec) => [codec.version, codec]));

/** A finished request, for the log and the metrics. */
export interface LmofCall {
  readonly method: string;
  readonly code: ErrorCode | 'ok';
  readonly fault: unknown;
  /** Set for a DELETE. */
  readonly deletedFileId?: string | undefined;
  readonly bytesIn: number;
  readonly bytesOut: number;
  readonly milliseconds: number;
}

/** Authorizes and executes the requests of one peer. */
export interface LmofSession {
  /** The most recently admitted caller; anonymous before that. */
  readonly caller: Principal;
  /**
   * Called before a request's body is read. Throws if the peer lacks the required permission. Disconnects the peer if it
   * loses its right before the watch is stopped.
   */
  admit(action: Action): Promise<CallWatch>;
  /** Whether the server has accounts and this peer has not presented valid credentials yet. */
  isAnonymous(): boolean;
  perform(request: AnyRequest, signal: AbortSignal): Promise<AnyResponse>;
}

export interface LmofConnectionDeps {
  readonly clock: Clock;
  /** The memory budget shared by all connections. */
  readonly budget: ByteBudget;
  readonly session: LmofSession;
  /** Counts a request of an anonymous peer: see `AnonymousRequests.enter`. */
  enterAnonymous(evict: () => void): () => void;
  onCall(call: LmofCall): void;
}

interface Incoming {
  readonly codec: Codec;
  readonly header: Header;
  readonly action: Action | undefined;
  readonly body: MessageBody;
}

export class LmofConnection {
  readonly #stream: Duplex;
  readonly #reader: SocketReader;
  readonly #writer: SocketWriter;
  readonly #abort = new AbortController();
  readonly #inFlight = new Set<Promise<void>>();
  #draining = false;

  constructor(
    stream: Duplex,
    private readonly deps: LmofConnectionDeps,
  ) {
    this.#stream = stream;
    this.#reader = new SocketReader(stream, deps.clock);
    this.#writer = new SocketWriter(stream, deps.clock);
    stream.once('close', () => this.#abort.abort(new CairnError('canceled', 'the client disconnected')));
  }

  /** Resolves when every request read has received its response and the connection is closing. */
  async run(): Promise<void> {
    try {
      while (!this.#draining && (await this.#next()));
      await Promise.all(this.#inFlight);
      this.#stream.end();
      this.#reader.lingerClose();
    } catch {
      // The peer disconnected, is too slow, or does not speak LMOF, so no error can be sent.
      this.#stream.destroy();
      await Promise.all(this.#inFlight);
    }
  }

  /** Stops reading requests. Those in flight still complete. */
  drain(): void {
    this.#draining = true;
    this.#reader.stop();
  }

  /** Reads one request and starts serving it. Returns false if no more requests can be read. */
  async #next(): Promise<boolean> {
    const head = await this.#reader.read(headerBytes, lmofIdleMillisecondsMax);
    if (head === undefined) return false;
    // A peer that is waiting for responses is not idle.
    if (head === 'idle') return this.#inFlight.size > 0;
    const header = decodeHeader(head);
    const codec = codecs.get(header.version);
    if (codec === undefined) {
      return this.#refuse(
        version1,
        header,
        new CairnError('invalid_argument', `unsupported LMOF version ${header.version}`),
      );
    }
    const action = actionOf(header.type);
    const bytesMax =
      isPublic(action) && this.deps.session.isAnonymous()
        ? callLimits.publicMessage.bytesMax
        : codec.bodyBytesMax(action);
    if (header.length > BigInt(bytesMax)) {
      const message = `a body of this type must be at most ${bytesMax} bytes, got ${header.length}`;
      return this.#refuse(codec, header, new CairnError('too_large', message));
    }
    await this.#serve({ codec, header, action, body: new MessageBody(this.#reader, Number(header.length)) });
    return true;
  }

  /** Sends a final error, for when the start of the next request cannot be determined. */
  async #refuse(codec: Codec, header: Header, error: CairnError): Promise<false> {
    await this.#send(this.#failure(codec, header, error));
    return false;
  }

  /** Resolves when the next request may be read. */
  async #serve(incoming: Incoming): Promise<void> {
    const { codec, header, action, body } = incoming;
    const held = new HeldBytes(this.deps.budget, this.deps.clock);
    const leave = this.deps.session.isAnonymous() ? this.deps.enterAnonymous(() => this.#stream.destroy()) : undefined;
    // A malformed request gets a normal error response, and the rest of its body is discarded.
    const request = await settled(async () => {
      if (action === undefined) throw new CairnError('invalid_argument', `unknown message type ${header.type}`);
      body.watch = await this.deps.session.admit(action);
      if (!isPublic(action)) leave?.();
      return codec.read(action, header.requestId, body, held);
    });
    const call = this.#respond(incoming, request, held);
    const done = call.finally(() => {
      held.release();
      body.watch?.stop();
      leave?.();
      this.#inFlight.delete(done);
    });
    this.#inFlight.add(done);
    if (action === 'AUTH' || body.remaining > 0) await done;
    await body.discard();
    while (this.#inFlight.size >= lmofRequestsCountMax) await Promise.race(this.#inFlight);
  }

  /** Never rejects: errors in sending to a disconnected peer are ignored. */
  async #respond(incoming: Incoming, request: Settled<AnyRequest>, held: HeldBytes): Promise<void> {
    const { codec, header, action, body } = incoming;
    const { clock, session, onCall } = this.deps;
    const started = clock.monotonic();
    let bytesOut = 0;
    let failure: unknown;
    try {
      if (request.status === 'rejected') throw request.reason;
      const response = await session.perform(request.value, this.#abort.signal);
      for await (const parts of codec.respond(header.requestId, response, held)) bytesOut += await this.#send(parts);
    } catch (error) {
      failure = error;
      bytesOut += await this.#send(this.#failure(codec, header, error)).catch(() => 0);
    }
    onCall({
      method: action ?? 'unknown',
      code: failure === undefined ? 'ok' : errorCode(failure),
      fault: failure,
      deletedFileId:
        'value' in request && request.value.action === 'DELETE' ? request.value.request.file_id : undefined,
      bytesIn: headerBytes + Number(header.length) - body.remaining,
      bytesOut,
      milliseconds: clock.monotonic() - started,
    });
  }

  #failure(codec: Codec, { requestId, type }: Header, error: unknown): readonly Uint8Array[] {
    return codec.fail(requestId, { type, action: actionOf(type) }, toLumeoError(error, this.deps.clock.now()));
  }

  /** Sends one message, and returns its length. */
  async #send(parts: readonly Uint8Array[]): Promise<number> {
    await this.#writer.write(parts);
    return parts.reduce((sum, { length }) => sum + length, 0);
  }
}

type Settled<T> = PromiseSettledResult<T>;

async function settled<T>(work: () => Promise<T>): Promise<Settled<T>> {
  const [result] = await Promise.allSettled([work()]);
  return result;
}

/** Whether the action needs no permission. */
function isPublic(action: Action | undefined): boolean {
  return action === 'AUTH' || action === 'HEARTBEAT';
}
