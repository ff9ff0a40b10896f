// Replays requests over HTTP/1.1 on new connections, without the reader's pauses. A request waits for the responses that
// had ended before it was recorded. The client only counts the bytes, because `node:http` would be slower than the servers.

import { connect, type Socket } from 'node:net';
import { connect as connectTls, createSecureContext } from 'node:tls';
import { type Deferred, deferred } from '../../src/base/async/deferred.js';
import { mib } from '../../src/base/units.js';
import type { TracedRequest } from './trace.js';

/** One file on one server. */
export interface ReplayTarget {
  /** A presigned URL depends on the method. */
  urlFor(method: string): string;
  readonly headers?: Readonly<Record<string, string>>;
}

export const headRequest: TracedRequest = {
  connection: 0,
  after: 0,
  method: 'HEAD',
  headers: {},
  status: 200,
  bytes: 0,
};

const silenceMillisecondsMax = 60_000;
const buffer = Buffer.alloc(mib);
const secureContext = createSecureContext();

/** Returns a function that replays the requests once. It throws if a status or a length differs from the recorded one. */
export async function prepareReplay(
  target: ReplayTarget,
  requests: readonly TracedRequest[],
): Promise<() => Promise<void>> {
  const url = new URL(target.urlFor('HEAD'));
  const probe = new Connection(url);
  const head = await probe.send(headRequest, encode(target, headRequest, '')).finally(() => probe.close());
  const encoded = requests.map((request) => encode(target, request, head));
  return async () => {
    const connections: Connection[] = [];
    const lastOn: Promise<unknown>[] = [];
    /** Each resolves when that many of the first requests have ended. */
    const ended: Promise<unknown>[] = [Promise.resolve()];
    for (const [index, request] of requests.entries()) {
      const { connection, after } = request;
      lastOn[connection] = Promise.all([ended[after], lastOn[connection]]).then(() => {
        connections[connection] ??= new Connection(url);
        return connections[connection].send(request, encoded[index]!);
      });
      ended.push(Promise.all([ended[index], lastOn[connection]]));
    }
    try {
      await ended.at(-1);
    } finally {
      for (const connection of Object.values(connections)) connection.close();
    }
  };
}

/** `fileHead` has the file's validators. */
function encode(target: ReplayTarget, { method, headers }: TracedRequest, fileHead: string): Buffer {
  const { host, pathname, search } = new URL(target.urlFor(method));
  const lines = Object.entries({ Host: host, ...headers, ...target.headers }).map(
    ([name, value]) => `${name}: ${value.startsWith('$') ? headerOf(fileHead, value.slice(1)) : value}\r\n`,
  );
  return Buffer.from(`${method} ${pathname}${search} HTTP/1.1\r\n${lines.join('')}\r\n`);
}

function headerOf(head: string, name: string): string {
  return new RegExp(`^${name}: (.*)`, 'im').exec(head)?.[1] ?? '';
}

class Connection {
  readonly #socket: Socket;
  #request = headRequest;
  #response: Deferred<string> | undefined;
  #head = '';
  /** Undefined until the head is complete. */
  #bodyBytes: number | undefined;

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
  send(request: TracedRequest, encoded: Buffer): Promise<string> {
    if (this.#socket.destroyed) throw new Error(`the server closed the connection after ${this.#head}`);
    [this.#request, this.#response, this.#head, this.#bodyBytes] = [request, deferred(), '', undefined];
    this.#socket.write(encoded);
    return this.#response.promise;
  }

  close(): void {
    this.#socket.destroy();
  }

  #receive(length: number): void {
    const { status, bytes, isAborted } = this.#request;
    if (this.#bodyBytes !== undefined) this.#bodyBytes += length;
    else {
      // On loopback, the head arrives in one read.
      const bodyStart = buffer.indexOf('\r\n\r\n') + 4;
      this.#head = buffer.toString('latin1', 0, bodyStart);
      this.#bodyBytes = length - bodyStart;
      const hasLength = isAborted || bytes === 0 || Number(headerOf(this.#head, 'content-length')) === bytes;
      if (!hasLength || !this.#head.startsWith(`HTTP/1.1 ${status} `))
        this.#response?.reject(new Error(`expected ${JSON.stringify(this.#request)}, but received ${this.#head}`));
    }
    if (this.#bodyBytes < bytes) return;
    this.#response?.resolve(this.#head);
    this.#response = undefined;
    if (isAborted) this.close();
  }
}
