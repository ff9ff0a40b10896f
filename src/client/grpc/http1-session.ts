// HTTP/2-style call streams over HTTP/1.1, for servers behind a proxy without HTTP/2. Each occupies one connection.

import { type ClientRequest, Agent as HttpAgent, request as httpRequest, type IncomingMessage } from 'node:http';
import type { OutgoingHttpHeaders } from 'node:http2';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import { Duplex } from 'node:stream';
import { clientLimits } from '../../base/limits/client.js';
import type { Route } from '../../base/node/route.js';
import type { Address } from '../transport/address.js';
import { type Credentials, type Timeouts, tlsOptions } from '../transport/connect-options.js';
import { isIntercepted } from '../transport/is-intercepted.js';
import { openProxyRoute } from '../transport/proxy.js';
import type { CallStream, Session } from './session.js';

export class Http1Session implements Session {
  readonly takesStreams = true;
  readonly failure = undefined;
  readonly #agent: HttpAgent | HttpsAgent;
  readonly #proxyRoute: Route | undefined;
  readonly #connectMilliseconds: number;

  constructor(
    readonly address: Address,
    options: Credentials & Timeouts,
  ) {
    const agent = { keepAlive: true, maxSockets: clientLimits.clientTransfersCountMax };
    this.#agent = address.isTls ? new HttpsAgent({ ...agent, ...tlsOptions(options) }) : new HttpAgent(agent);
    this.#proxyRoute = openProxyRoute(address, options, agent.maxSockets);
    this.#connectMilliseconds = options.connectTimeoutMilliseconds ?? clientLimits.clientConnectMilliseconds;
  }

  request({ ':path': path, ':method': method, ...headers }: OutgoingHttpHeaders): CallStream {
    const { origin, host, isTls } = this.address;
    if (this.#proxyRoute !== undefined) {
      const sent = { method: String(method), path: String(path), headers: { host, ...headers } };
      const request = this.#proxyRoute.request({ timeout: this.#connectMilliseconds, ...sent });
      // That timeout is only for connecting. A call sets its own, or has none.
      return new Http1Stream(request.setTimeout(0));
    }
    const request = (isTls ? httpsRequest : httpRequest)(`${origin}${path}`, {
      method: String(method),
      headers,
      agent: this.#agent,
    });
    return new Http1Stream(request);
  }

  /** HTTP/1.1 has no flow-control windows. */
  recordRead(): void {}

  /** Node does not say whether its parser's pieces share memory. */
  ownsReads(): boolean {
    return false;
  }

  probe<T>(step: () => Promise<T>): Promise<T> {
    return step();
  }

  /** HTTP/1.1 has no acknowledgments. */
  async flush(): Promise<boolean> {
    return false;
  }

  giveUp(stream: CallStream): void {
    stream.close();
  }

  destroy(): void {
    this.#agent.destroy();
    this.#proxyRoute?.close();
  }
}

class Http1Stream extends Duplex implements CallStream {
  readonly rstCode = 0;
  readonly #request: ClientRequest;
  #response: IncomingMessage | undefined;

  constructor(request: ClientRequest) {
    super();
    this.#request = request;
    request.on('error', (error) => this.destroy(error));
    request.on('timeout', () => this.emit('timeout'));
    request.on('response', (response) => {
      this.#response = response;
      this.emit('response', { ...response.headers, ':status': response.statusCode });
      response.on('data', (piece) => {
        if (!this.push(piece)) response.pause();
      });
      response.on('end', () => this.push(null));
      response.on('error', (error) => this.destroy(error));
    });
  }

  setTimeout(milliseconds: number): void {
    this.#request.setTimeout(milliseconds);
  }

  close(): void {
    this.destroy();
  }

  override _read(): void {
    this.#response?.resume();
  }

  override _write(piece: Uint8Array, _encoding: BufferEncoding, done: (error?: Error | null) => void): void {
    const { socket } = this.#request;
    // The caller reuses its buffer after `done`.
    this.#request.write(socket === null || isIntercepted(socket) ? Buffer.from(piece) : piece, done);
  }

  override _final(done: () => void): void {
    this.#request.end();
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    // After a complete exchange, the connection can be reused.
    if (this.#response?.complete !== true || !this.#request.writableEnded) this.#request.destroy();
    done(error);
  }
}
