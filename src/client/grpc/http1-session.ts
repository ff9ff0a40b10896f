// Streams of calls over HTTP/1.1, for servers behind a proxy that speaks nothing else to them.
// A call uses them like those of HTTP/2. Each stream has a connection to itself while it lasts.

import { type ClientRequest, Agent as HttpAgent, request as httpRequest, type IncomingMessage } from 'node:http';
import type { OutgoingHttpHeaders } from 'node:http2';
import { Agent as HttpsAgent, request as httpsRequest } from 'node:https';
import { Duplex } from 'node:stream';
import { limits } from '../../base/limits.js';
import type { Address } from '../transport/address.js';
import { type Credentials, tlsOptions } from '../transport/connect-options.js';
import type { CallStream, Session } from './session.js';

export class Http1Session implements Session {
  readonly takesStreams = true;
  readonly failure = undefined;
  readonly #agent: HttpAgent | HttpsAgent;

  constructor(
    readonly address: Address,
    options: Credentials,
  ) {
    const agent = { keepAlive: true, maxSockets: limits.clientTransfersCountMax };
    this.#agent = address.isTls ? new HttpsAgent({ ...agent, ...tlsOptions(options) }) : new HttpAgent(agent);
  }

  request({ ':path': path, ':method': method, ...headers }: OutgoingHttpHeaders): CallStream {
    const { origin, isTls } = this.address;
    const request = (isTls ? httpsRequest : httpRequest)(`${origin}${path}`, {
      method: String(method),
      headers,
      agent: this.#agent,
    });
    return new Http1Stream(request);
  }

  /** HTTP/1.1 has no windows. */
  noteRead(): void {}

  giveUp(stream: CallStream): void {
    stream.close();
  }

  destroy(): void {
    this.#agent.destroy();
  }
}

class Http1Stream extends Duplex implements CallStream {
  readonly rstCode = 0;
  readonly #request: ClientRequest;
  #answer: IncomingMessage | undefined;

  constructor(request: ClientRequest) {
    super();
    this.#request = request;
    request.on('error', (error) => this.destroy(error));
    request.on('timeout', () => this.emit('timeout'));
    request.on('response', (answer) => {
      this.#answer = answer;
      this.emit('response', { ...answer.headers, ':status': answer.statusCode });
      answer.on('data', (piece) => {
        if (!this.push(piece)) answer.pause();
      });
      answer.on('end', () => this.push(null));
      answer.on('error', (error) => this.destroy(error));
    });
  }

  setTimeout(milliseconds: number): void {
    this.#request.setTimeout(milliseconds);
  }

  close(): void {
    this.destroy();
  }

  override _read(): void {
    this.#answer?.resume();
  }

  override _write(piece: Uint8Array, _encoding: BufferEncoding, done: (error?: Error | null) => void): void {
    this.#request.write(piece, done);
  }

  override _final(done: () => void): void {
    this.#request.end();
    done();
  }

  override _destroy(error: Error | null, done: (error: Error | null) => void): void {
    // After a whole answer, the connection can serve the next call.
    if (this.#answer?.complete !== true || !this.#request.writableEnded) this.#request.destroy();
    done(error);
  }
}
