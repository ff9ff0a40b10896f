// Calls of the file API over HTTP/1.1, to any of several addresses. Connections are kept, and their number is limited. A
// call that failed on the way is repeated as attempts.ts says, if it may be made twice or if no server can have received it.

import { type ClientRequest, Agent as HttpAgent, request as httpRequest, type IncomingMessage } from 'node:http';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import { Readable } from 'node:stream';
import { pipeline } from 'node:stream/promises';
import { createGunzip } from 'node:zlib';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { failedToConnect } from '../../base/failed-to-connect.js';
import type { Random } from '../../base/random.js';
import { closedError, type PendingCalls } from '../pending-calls.js';
import { type Address, addressOf } from '../transport/address.js';
import { Attempts, isForOthers } from '../transport/attempts.js';
import { authorizationOf, type Credentials, type Timeouts, tlsOptions } from '../transport/connect-options.js';
import { connectionFailure } from '../transport/connection-failure.js';
import { isBrokenConnection } from '../transport/error-codes.js';
import type { FileCalls, HttpCall } from './http-call.js';
import { bodyOf, readingIntoOwnMemory } from './long-body.js';
import { dataOf, textOf } from './read-body.js';
import { answeredError } from './response-error.js';

export interface HttpCallerOptions extends Credentials, Readonly<Record<keyof Timeouts, number>> {
  /** `HOST:PORT` or URLs, in order of preference. */
  readonly addresses: readonly string[];
  /** The most connections to each address. */
  readonly maxConnections: number;
}

/**
 * A stream is first read when there is a connection; what it throws should be a `CairnError`. A function makes a new one for each
 * attempt.
 */
type Body = Uint8Array | AsyncIterable<Uint8Array> | (() => AsyncIterable<Uint8Array>);

interface Call extends HttpCall<Body> {
  /** Return an answer of any status, instead of throwing from status 300 on. */
  readonly takesAnyStatus?: boolean | undefined;
  /** A download waits for this call. It uses a second pool of connections, since downloads may hold all of the first. */
  readonly servesDownload?: boolean | undefined;
}

/** An answer with a status below 300, with 304, or with any status if the call takes that. */
export interface HttpAnswer {
  readonly status: number;
  readonly headers: IncomingMessage['headers'];
  readonly address: Address;
  /** The caller must read it to its end, or destroy it. */
  readonly body: Readable;
}

export class HttpCaller implements FileCalls {
  readonly #options: HttpCallerOptions;
  readonly #attempts: Attempts<Address>;
  readonly #authorization: string | undefined;
  readonly #pool: Pool;
  readonly #secondPool: Pool;

  /** Throws `invalid_argument` for an address that is not valid. */
  constructor(options: HttpCallerOptions, clock: Clock, random: Random) {
    this.#options = options;
    this.#attempts = new Attempts(options.addresses.map(addressOf), options, clock, random);
    this.#authorization = authorizationOf(options);
    this.#pool = createPool(options);
    this.#secondPool = createPool(options);
  }

  get pending(): PendingCalls {
    return this.#attempts.pending;
  }

  /** Rejects with the server's error, or with `unavailable` or `timeout` if no server could be reached. */
  call(call: Call): Promise<HttpAnswer> {
    const { signal } = call;
    return this.#attempts.call((address) => this.#attempt(address, call), {
      mayRepeat: (failure) => mayRepeat(call, failure),
      signal,
    });
  }

  /** The `data` of an answer in JSON. */
  async data<T>(call: Call): Promise<T> {
    return dataOf<T>(await this.call(call));
  }

  pause(...after: Parameters<FileCalls['pause']>): Promise<void> {
    return this.#attempts.pause(...after);
  }

  close(): void {
    this.pending.close();
    for (const { http, https } of [this.#pool, this.#secondPool]) {
      http.destroy();
      https.destroy();
    }
  }

  async #attempt(address: Address, call: Call): Promise<HttpAnswer> {
    const { method, path, headers, body, takesAnyStatus, signal } = call;
    const { origin, host, isTls, prefix } = address;
    const pool = call.servesDownload ? this.#secondPool : this.#pool;
    const request = (isTls ? httpsRequest : httpRequest)(`${origin}${prefix}${path}`, {
      method,
      agent: isTls ? pool.https : pool.http,
      timeout: this.#options.connectTimeoutMilliseconds,
      headers: {
        ...headers,
        ...(this.#authorization !== undefined && { authorization: this.#authorization }),
        ...(body instanceof Uint8Array && { 'content-length': body.length }),
      },
      ...(signal && { signal }),
    });
    let arrived: Readable | undefined;
    let response: IncomingMessage | undefined;
    // Destroying the pool is not enough: a request that waits for a connection would get a new one, and a download would resume.
    const stopListening = this.pending.onClose(() => (response ?? request).destroy(closedError()));
    request.once('close', stopListening);
    request.once('socket', (socket) => {
      const isConnected = () => socket.setTimeout(this.#options.timeoutMilliseconds);
      if (socket.connecting) socket.once('connect', isConnected);
      else isConnected();
    });
    request.on('timeout', () => {
      if (request.socket?.connecting === false && isOurSilence(request, arrived)) return;
      request.destroy(new CairnError('timeout', `${host} does not answer`));
    });
    const answered = new Promise<IncomingMessage>((resolve, reject) => {
      request.once('response', resolve);
      request.once('error', (cause) => reject(sourceFailure ?? connectionFailure(cause, address)));
    });
    let sourceFailure: unknown;
    // If this fails, so does the request itself. After an early answer, the rest of the body has no receiver.
    send(request, body, (error) => {
      sourceFailure = error;
    }).catch(() => {});
    const answer = await answered;
    response = answer;
    arrived = answer;
    // Whoever goes on with an answer that broke off does so at another server.
    answer.once('error', () => {
      if (!signal?.aborted) this.#attempts.leave(address);
    });
    const status = answer.statusCode ?? 0;
    if (status >= 300 && status !== 304 && takesAnyStatus !== true) {
      const text = await textOf(answer).catch(() => '');
      const error = answeredError(status, text, address);
      // The rest of a refused body has no receiver.
      if (!request.writableFinished) request.destroy();
      throw error;
    }
    arrived = bodyOf(answer);
    const isGzip = answer.headers['content-encoding'] === 'gzip';
    const content = isGzip ? gunzipped(arrived) : arrived;
    // The stream may fail before the caller begins to read it. It throws the error then.
    content.on('error', () => {});
    return { status, headers: answer.headers, address, body: content };
  }
}

interface Pool {
  readonly http: HttpAgent;
  readonly https: HttpsAgent;
}

function createPool(options: HttpCallerOptions): Pool {
  const agent = { keepAlive: true, maxSockets: options.maxConnections };
  return {
    http: readingIntoOwnMemory(new HttpAgent(agent)),
    https: readingIntoOwnMemory(new HttpsAgent({ ...agent, ...tlsOptions(options) })),
  };
}

/** The plain bytes of a compressed answer. If either of the two streams ends, so does the other. */
function gunzipped(answer: Readable): Readable {
  const body = createGunzip();
  // `body` reports the errors.
  pipeline(answer, body).catch(() => {});
  return body;
}

async function send(
  request: ClientRequest,
  body: Body | undefined,
  onSourceFailure: (error: unknown) => void,
): Promise<void> {
  if (body === undefined || body instanceof Uint8Array) {
    request.end(body);
    return;
  }
  await connected(request);
  // Without this, the error of the request would only say that it was given up.
  const pieces = Readable.from(typeof body === 'function' ? body() : body, { objectMode: false }).once(
    'error',
    onSourceFailure,
  );
  await pipeline(pieces, request);
}

/** Whether nothing moves because the caller has not read what there is, or because its source gives nothing. */
function isOurSilence(request: ClientRequest, answer: Readable | undefined): boolean {
  if (answer !== undefined) return answer.readableLength > 0;
  return !request.writableEnded && request.writableLength === 0;
}

/** Never resolves if the connection fails, which the request itself reports. */
function connected(request: ClientRequest): Promise<void> {
  return new Promise((resolve) => {
    request.once('socket', (socket) => {
      if (socket.connecting) socket.once('connect', resolve);
      else resolve();
    });
  });
}

function mayRepeat({ body, isIdempotent }: Call, error: CairnError): boolean {
  if (failedToConnect(error)) return true;
  return (
    (isForOthers(error) || (isIdempotent && (isBrokenConnection(error) || error.code === 'conflict'))) &&
    (body === undefined || body instanceof Uint8Array || typeof body === 'function')
  );
}
