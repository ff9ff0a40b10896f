// gRPC calls to one server. Opens a session on the first call, and a new one when that stops accepting streams. A call
// that the server refused, for example because it crossed a GOAWAY, is retried on the new session. That is safe for any
// call, because the server never started it. A long call is also repeated if it began without compression, and the link
// then proved slow.

import type { OutgoingHttpHeaders } from 'node:http2';
import type { Clock } from '../../base/clock.js';
import { CairnError, errorReason } from '../../base/errors.js';
import { clientLimits } from '../../base/limits/client.js';
import { backgroundHeader } from '../../base/network/background-header.js';
import type { Address } from '../transport/address.js';
import type { Call } from '../transport/blob-connection.js';
import { authorizationOf } from '../transport/connect-options.js';
import { Link } from '../transport/link.js';
import { type MethodTraits, traitsOf } from '../transport/methods.js';
import { type TokenSource, tokenSourceOf } from '../transport/token-source.js';
import { ClientCall } from './client-call.js';
import { type CallCompression, gzipCompression, noCompression, zstdCompression } from './compressed-envelope.js';
import { Http1Session } from './http1-session.js';
import { Http2Session, type SessionOptions } from './http2-session.js';
import type { RequestEnvelopes } from './request-envelopes.js';
import type { Session } from './session.js';

/** Default inactivity timeout of a stream. */
const clientStreamSilenceMilliseconds = 300_000;
/** Consecutive retries of a call that the server refused without processing it. */
const clientRefusalsCountMax = 16;

export interface StreamedCall {
  readonly method: string;
  readonly envelopes: Uint8Array | RequestEnvelopes;
  readonly signal?: AbortSignal | undefined;
}

export type ResponseStream = Pick<ClientCall, 'next' | 'only' | 'giveUp' | 'isOutdated'>;

export interface GrpcCalls {
  readonly call: Call;
  /** Starts a streaming call. Resolves when the response starts. */
  open(call: StreamedCall): Promise<ResponseStream>;
}

/** Returns the headers that depend on the session. */
type HeadersFor = (session: object) => Promise<Readonly<Record<string, string>>>;

type Protocol = 'grpc' | 'grpc-web' | 'grpc-web over HTTP/1.1';

/** What is known about the server at an address. All connections to that address share this object. */
export interface KnownServer {
  /** The protocol that works. */
  protocol: Protocol;
  readonly link: Link;
}

export class GrpcConnection implements GrpcCalls {
  readonly #headers: OutgoingHttpHeaders;
  readonly #idleTimeouts: Readonly<Record<'short' | 'long' | 'never', number | undefined>>;
  readonly #tokens: TokenSource | undefined;
  #closeCount = 0;
  #session: Session | undefined;
  readonly #sessions = new Set<Session>();

  /** Throws `invalid_argument` for malformed credentials. */
  constructor(
    private readonly address: Address,
    private readonly clock: Clock,
    private readonly options: SessionOptions = {},
    private readonly known: KnownServer = { protocol: 'grpc', link: new Link(options.compression) },
  ) {
    const authorization = authorizationOf(options);
    this.#headers = {
      ...(authorization !== undefined && { authorization }),
      ...(options.background && { [backgroundHeader]: '1' }),
    };
    this.#tokens = tokenSourceOf(options);
    this.#idleTimeouts = {
      short: options.timeoutMilliseconds ?? clientLimits.clientSilenceMilliseconds,
      long: options.streamTimeoutMilliseconds ?? clientStreamSilenceMilliseconds,
      never: undefined,
    };
  }

  readonly call: Call = async (method, envelopes, signal) => (await this.open({ method, envelopes, signal })).only();

  readonly open = (call: StreamedCall, headersFor?: HeadersFor): Promise<ResponseStream> => {
    if (this.#tokens === undefined) return this.#open(call, headersFor);
    const { envelopes, signal } = call;
    const closeCount = this.#closeCount;
    return this.#tokens.authorized(
      (authorization) => this.#open(call, async (session) => ({ authorization, ...(await headersFor?.(session)) })),
      {
        isRepeatable: () => envelopes instanceof Uint8Array || envelopes.canRepeat,
        signal,
        wasClosed: () => this.#closeCount !== closeCount,
      },
    );
  };

  async #open({ method, envelopes, signal }: StreamedCall, headersFor?: HeadersFor): Promise<ResponseStream> {
    const traits = traitsOf(method);
    const idleMilliseconds = this.#idleTimeouts[traits.idle ?? 'short'];
    const { link } = this.known;
    for (let refusals = 0; ; refusals++) {
      const compression = this.#compressionOf(traits, envelopes);
      const session = this.#usableSession();
      const protocol = this.known.protocol;
      // Behind a proxy, the server may see each call on a different session.
      const own = headersFor && (await headersFor(protocol === 'grpc' ? session : {}));
      if (signal?.aborted) throw new CairnError('canceled', 'canceled', { cause: signal.reason });
      let response: ClientCall | undefined;
      try {
        const headers = { ...this.#headersOf(method, protocol), ...compression.headers, ...own };
        const about = {
          isStreaming: traits.streams === true,
          mayStartEmpty: traits.idle === 'never' && !traits.respondsAtOnce,
          isIdempotent: traits.retry,
          finishesResponse: this.options.finishesResponses === true,
        };
        response = new ClientCall(session, { headers, signal, idleMilliseconds, link, compression, ...about });
        response.send(envelopes);
        await response.begins();
        return response;
      } catch (error) {
        // The session can close between being selected and being used.
        const wasRefused = response?.wasRefused ?? !session.takesStreams;
        const changesCompression = response?.needsOtherCompression === true;
        const canRepeat = envelopes instanceof Uint8Array || envelopes.canRepeat;
        this.#learnProtocol(session, response, error);
        // A new connection resolves the host name again, and may reach the right node.
        if (errorReason(error) === 'wrong_node' && session instanceof Http2Session) session.retire();
        const hasChanged = this.known.protocol !== protocol && (response?.lacksTrailers !== true || traits.retry);
        if (!(wasRefused || hasChanged || changesCompression) || !canRepeat || refusals === clientRefusalsCountMax)
          throw error;
      }
    }
  }

  #compressionOf({ content }: MethodTraits, envelopes: StreamedCall['envelopes']): CallCompression {
    const { link } = this.known;
    if (link.mode === 'never') return noCompression;
    if (this.options.compression === true && content === 'text') return gzipCompression;
    return zstdCompression(link, envelopes instanceof Uint8Array ? envelopes : undefined, content === 'delta');
  }

  #headersOf(method: string, protocol: Protocol): OutgoingHttpHeaders {
    const common = { ...this.#headers, ':method': 'POST', ':path': `${this.address.prefix}${method}` };
    if (protocol === 'grpc') return { ...common, 'content-type': 'application/grpc+proto', te: 'trailers' };
    return { ...common, 'content-type': 'application/grpc-web+proto', 'x-grpc-web': '1' };
  }

  #learnProtocol(session: Session, response: ClientCall | undefined, error: unknown): void {
    if (session instanceof Http2Session && error instanceof CairnError && session.wantsHttp1(error)) {
      this.known.protocol = 'grpc-web over HTTP/1.1';
    } else if (this.known.protocol === 'grpc' && response?.lacksTrailers) {
      this.known.protocol = 'grpc-web';
    }
  }

  /** What the open HTTP/2 sessions have read. */
  get bytesRead(): number {
    return [...this.#sessions].reduce(
      (sum, session) => sum + (session instanceof Http2Session ? session.bytesRead : 0),
      0,
    );
  }

  /** Closes all sessions and their calls. */
  close(): void {
    this.#closeCount++;
    for (const session of this.#sessions) session.destroy();
  }

  #usableSession(): Session {
    if (this.#session?.takesStreams) return this.#session;
    const options = { ...this.options, ...this.options.currentTls?.() };
    const session =
      this.known.protocol === 'grpc-web over HTTP/1.1'
        ? new Http1Session(this.address, options)
        : new Http2Session(this.address, this.clock, options, () => this.#sessions.delete(session));
    this.#session = session;
    this.#sessions.add(session);
    return session;
  }
}
