// gRPC calls to one server. Opens a session with the first call, and another when that one takes no more
// calls. If the server refused a call before it looked at it, as it does with calls that cross its GOAWAY, the
// call is repeated on the new session. That is safe for any call, because the server has not begun with it.

import type { OutgoingHttpHeaders } from 'node:http2';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { Address } from '../transport/address.js';
import type { Call } from '../transport/blob-connection.js';
import { authorizationOf, type ConnectOptions } from '../transport/connect-options.js';
import { answersMany, isRepeatable, isWorthCompressing, mayBeginSilently, silenceIn } from '../transport/methods.js';
import { ClientCall } from './client-call.js';
import { compressedEnvelope } from './compressed-envelope.js';
import { Http1Session } from './http1-session.js';
import { Http2Session } from './http2-session.js';
import type { RequestEnvelopes } from './request-envelopes.js';
import type { Session } from './session.js';

export interface StreamedCall {
  readonly method: string;
  readonly envelopes: Uint8Array | RequestEnvelopes;
  readonly signal?: AbortSignal | undefined;
}

/** The messages of an answer, taken one by one. */
export type Answer = Pick<ClientCall, 'next' | 'only' | 'giveUp'>;

/** The two ways to make a call. */
export interface GrpcCalls {
  readonly call: Call;
  /** Resolves when the answer begins. */
  open(call: StreamedCall): Promise<Answer>;
}

type Protocol = 'grpc' | 'grpc-web' | 'grpc-web over HTTP/1.1';

/** The protocol that works at an address. Connections to one address share this object, and so learn it from each other. */
export interface KnownProtocol {
  protocol: Protocol;
}

export class GrpcConnection implements GrpcCalls {
  readonly #credentials: OutgoingHttpHeaders;
  readonly #silence: Readonly<Record<ReturnType<typeof silenceIn>, number | undefined>>;
  /** The session opened last. */
  #session: Session | undefined;
  /** All sessions that have not ended. */
  readonly #sessions = new Set<Session>();

  /** Throws `invalid_argument` for credentials that cannot be right. */
  constructor(
    private readonly address: Address,
    private readonly clock: Clock,
    private readonly options: ConnectOptions = {},
    private readonly known: KnownProtocol = { protocol: 'grpc' },
  ) {
    const authorization = authorizationOf(options);
    this.#credentials = authorization === undefined ? {} : { authorization };
    this.#silence = {
      short: options.timeoutMilliseconds ?? limits.clientSilenceMilliseconds,
      long: options.streamTimeoutMilliseconds ?? limits.clientStreamSilenceMilliseconds,
      never: undefined,
    };
  }

  readonly call: Call = async (method, envelopes, signal) => (await this.open({ method, envelopes, signal })).only();

  /** `headersFor` returns the headers that depend on the session. */
  readonly open = async (
    { method, envelopes, signal }: StreamedCall,
    headersFor?: (session: object) => Promise<Readonly<Record<string, string>>>,
  ): Promise<Answer> => {
    const silenceMilliseconds = this.#silence[silenceIn(method)];
    const compresses = this.options.compression === true && isWorthCompressing(method);
    const sent = compresses && envelopes instanceof Uint8Array ? await compressedEnvelope(envelopes) : envelopes;
    const encodings = compresses ? { 'grpc-encoding': 'gzip', 'grpc-accept-encoding': 'gzip' } : undefined;
    for (let refusals = 0; ; refusals++) {
      const session = this.#takingSession();
      const protocol = this.known.protocol;
      // Behind a proxy, each call may be a session of its own to the server.
      const own = headersFor && (await headersFor(protocol === 'grpc' ? session : {}));
      if (signal?.aborted) throw new CairnError('canceled', 'canceled', { cause: signal.reason });
      let answer: ClientCall | undefined;
      try {
        const headers = { ...this.#headersOf(method, protocol), ...encodings, ...own };
        const about = { isMany: answersMany(method), mayBeginSilently: mayBeginSilently(method) };
        answer = new ClientCall(session, { headers, signal, silenceMilliseconds, ...about });
        answer.send(sent);
        await answer.begins();
        return answer;
      } catch (error) {
        // A session may end between its choice and its use.
        const wasRefused = answer?.wasRefused ?? !session.takesStreams;
        const canRepeat = envelopes instanceof Uint8Array || envelopes.canRepeat;
        this.#learnProtocol(session, answer, error);
        const hasChanged = this.known.protocol !== protocol && (answer?.lacksTrailers !== true || isRepeatable(method));
        if (!(wasRefused || hasChanged) || !canRepeat || refusals === limits.clientRefusalsCountMax) throw error;
      }
    }
  };

  #headersOf(method: string, protocol: Protocol): OutgoingHttpHeaders {
    const common = { ...this.#credentials, ':method': 'POST', ':path': `${this.address.prefix}${method}` };
    if (protocol === 'grpc') return { ...common, 'content-type': 'application/grpc+proto', te: 'trailers' };
    return { ...common, 'content-type': 'application/grpc-web+proto', 'x-grpc-web': '1' };
  }

  #learnProtocol(session: Session, answer: ClientCall | undefined, error: unknown): void {
    if (session instanceof Http2Session && error instanceof CairnError && session.wantsHttp1(error)) {
      this.known.protocol = 'grpc-web over HTTP/1.1';
    } else if (this.known.protocol === 'grpc' && answer?.lacksTrailers) {
      this.known.protocol = 'grpc-web';
    }
  }

  /** Ends the sessions and all calls under way. */
  close(): void {
    for (const session of this.#sessions) session.destroy();
  }

  #takingSession(): Session {
    if (this.#session?.takesStreams) return this.#session;
    const session =
      this.known.protocol === 'grpc-web over HTTP/1.1'
        ? new Http1Session(this.address, this.options)
        : new Http2Session(this.address, this.clock, this.options, () => this.#sessions.delete(session));
    this.#session = session;
    this.#sessions.add(session);
    return session;
  }
}
