// Sends one HTTP/1.1 or HTTP/2 request exactly as specified, on a new connection, and returns the whole response.

import { request as http1Request } from 'node:http';
import { connect as http2Connect } from 'node:http2';

export type HttpVersion = 'h1' | 'h2';

export interface TestRequest {
  readonly method?: string;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: Uint8Array | undefined;
}

export interface TestResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer;
  /** Whether the server sent `100 Continue`. */
  readonly continued: boolean;
}

/** Sends the body immediately, or after `100 Continue` if there is an `expect` header. */
export function ask(version: HttpVersion, url: string, asked: TestRequest = {}): Promise<TestResponse> {
  return version === 'h1' ? askHttp1(url, asked) : askHttp2(url, asked);
}

function askHttp1(url: string, { method = 'GET', headers = {}, body }: TestRequest): Promise<TestResponse> {
  return new Promise((resolve, reject) => {
    const request = http1Request(url, { method, headers, agent: false });
    let continued = false;
    request.on('error', reject);
    request.on('continue', () => {
      continued = true;
      request.end(body);
    });
    request.on('response', (response) => {
      const pieces: Buffer[] = [];
      response.on('data', (piece: Buffer) => pieces.push(piece));
      response.on('error', reject);
      response.on('end', () => {
        if (!request.writableEnded) request.destroy();
        resolve({
          status: response.statusCode ?? 0,
          headers: response.headers as Record<string, string>,
          body: Buffer.concat(pieces),
          continued,
        });
      });
    });
    if (headers.expect === undefined) request.end(body);
    else request.flushHeaders();
  });
}

function askHttp2(url: string, { method = 'GET', headers = {}, body }: TestRequest): Promise<TestResponse> {
  const { origin, pathname, search } = new URL(url);
  return new Promise((resolve, reject) => {
    const session = http2Connect(origin);
    session.on('error', reject);
    const { host, ...rest } = headers;
    const stream = session.request(
      { ':method': method, ':path': pathname + search, ...(host === undefined ? {} : { ':authority': host }), ...rest },
      { endStream: body === undefined && headers.expect === undefined },
    );
    let continued = false;
    let responseHeaders: Record<string, unknown> = {};
    const pieces: Buffer[] = [];
    stream.on('continue', () => {
      continued = true;
      stream.end(body);
    });
    stream.on('response', (received) => {
      responseHeaders = received;
    });
    stream.on('data', (piece: Buffer) => pieces.push(piece));
    stream.on('error', (error) => {
      session.destroy();
      reject(error);
    });
    stream.on('end', () => {
      const { ':status': status, ...others } = responseHeaders;
      session.destroy();
      resolve({
        status: Number(status),
        headers: others as Record<string, string>,
        body: Buffer.concat(pieces),
        continued,
      });
    });
    if (body !== undefined && headers.expect === undefined) stream.end(body);
  });
}
