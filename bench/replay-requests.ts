// Sends encoded requests over HTTP/1.1 on new connections, in a given order and without pauses. The client only counts the
// bytes of the responses, because `node:http` would be slower than the servers.

import { connect, type Socket } from 'node:net';
import { connect as connectTls, createSecureContext } from 'node:tls';
import { mib } from '../src/base/units.js';

export interface EncodedRequest {
  readonly connection: number;
  /** The request waits for the responses to this many of the first requests. */
  readonly after: number;
  readonly pieces: readonly Uint8Array[];
  readonly status: number;
  /** Of the response's body. Default: any length. */
  readonly bytes?: number | undefined;
  /** Whether the client closes the connection after these bytes. */
  readonly isAborted?: true;
}

const silenceMillisecondsMax = 60_000;
const buffer = Buffer.alloc(mib);
const secureContext = createSecureContext();
const lastChunk = '\r\n0\r\n\r\n';

/** Throws if a status or a length is not the expected one. Closes each connection after its last request. */
export async function replayRequests(url: URL, requests: readonly EncodedRequest[]): Promise<void> {
  const connections: Connection[] = [];
  const lastOn: Promise<unknown>[] = [];
  /** Each resolves when that many of the first requests have ended. */
  const ended: Promise<unknown>[] = [Promise.resolve()];
  for (const [index, request] of requests.entries()) {
    const { connection, after } = request;
    lastOn[connection] = Promise.all([ended[after], lastOn[connection]]).then(() => {
      connections[connection] ??= new Connection(url);
      return connections[connection].send(request);
    });
    ended.push(Promise.all([ended[index], lastOn[connection]]));
  }
  await Promise.all([ended.at(-1), ...lastOn.map((last, at) => last.finally(() => connections[at]?.close()))]);
}

export function headerOf(head: string, name: string): string {
  return new RegExp(`^${name}: (.*)`, 'im').exec(head)?.[1] ?? '';
}

export class Connection {
  readonly #socket: Socket;
  #request: EncodedRequest | undefined;
  #response: PromiseWithResolvers<string> | undefined;
  #head = '';
  /** Undefined until the head is complete. */
  #bodyBytes: number | undefined;
  /** Undefined for a body in chunks, whose end is found in `#tail`. */
  #expectedBytes: number | undefined;
  #tail = '';

  constructor({ protocol, hostname: host, port }: URL) {
    const callback = (length: number) => {
      this.#receive(length);
      return true;
    };
    const options = { host, port: Number(port), onread: { buffer, callback } };
    // Like wrk, it does not verify the benchmark's own certificate.
    this.#socket =
      protocol === 'https:' ? connectTls({ secureContext, rejectUnauthorized: false, ...options }) : connect(options);
    this.#socket
      .setNoDelay()
      .setTimeout(silenceMillisecondsMax, () => this.close())
      .on('error', (error) => this.#response?.reject(error))
      .on('close', () => this.#response?.reject(new Error(`the response is incomplete: ${this.#head}`)));
  }

  /** Resolves with the response's head. Calls must not overlap. */
  send(request: EncodedRequest): Promise<string> {
    if (this.#socket.destroyed) throw new Error(`the server closed the connection after ${this.#head}`);
    [this.#request, this.#response, this.#head, this.#bodyBytes] = [
      request,
      Promise.withResolvers<string>(),
      '',
      undefined,
    ];
    this.#socket.cork();
    for (const piece of request.pieces) this.#socket.write(piece);
    this.#socket.uncork();
    return this.#response.promise;
  }

  close(): void {
    this.#socket.destroy();
  }

  #receive(length: number): void {
    const { status, bytes, isAborted } = this.#request!;
    if (this.#bodyBytes !== undefined) this.#bodyBytes += length;
    else {
      // On loopback, the head arrives in one read.
      const bodyStart = buffer.indexOf('\r\n\r\n') + 4;
      this.#head = buffer.toString('latin1', 0, bodyStart);
      this.#bodyBytes = length - bodyStart;
      const declared = Number(headerOf(this.#head, 'content-length'));
      this.#expectedBytes = bytes ?? (headerOf(this.#head, 'transfer-encoding') ? undefined : declared);
      const hasLength = isAborted || !bytes || declared === bytes;
      if (!hasLength || !this.#head.startsWith(`HTTP/1.1 ${status} `))
        this.#response?.reject(new Error(`expected ${JSON.stringify({ status, bytes })}, but received ${this.#head}`));
    }
    if (this.#expectedBytes === undefined) {
      const end = buffer.toString('latin1', Math.max(0, length - lastChunk.length), length);
      this.#tail = (this.#tail + end).slice(-lastChunk.length);
      if (this.#tail !== lastChunk) return;
    } else if (this.#bodyBytes < this.#expectedBytes) return;
    this.#response?.resolve(this.#head);
    this.#response = undefined;
    if (isAborted) this.close();
  }
}
