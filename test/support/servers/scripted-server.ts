// An HTTP server that responds from a script and records its requests.

import { createServer, type IncomingHttpHeaders, type RequestListener } from 'node:http';
import { createServer as createTlsServer, type ServerOptions } from 'node:https';
import type { AddressInfo } from 'node:net';

export interface SeenRequest {
  readonly method: string;
  readonly path: string;
  readonly query: URLSearchParams;
  readonly headers: IncomingHttpHeaders;
  readonly body: Buffer;
}

export interface ScriptedResponse {
  readonly status?: number;
  readonly headers?: Readonly<Record<string, string>>;
  readonly body?: string | Uint8Array;
  /** Closes the connection after this many bytes of the body. */
  readonly cutAt?: number;
  /** Delays the body until this resolves, and sends spaces meanwhile. */
  readonly busyUntil?: Promise<void>;
}

/** `cut` closes the connection without a response; `silence` never responds. */
export type Script = (request: SeenRequest, index: number) => ScriptedResponse | 'cut' | 'silence';

export interface ScriptedServer {
  readonly url: string;
  readonly requests: readonly SeenRequest[];
  close(): Promise<void>;
}

export async function startScriptedServer(script: Script, tls?: ServerOptions): Promise<ScriptedServer> {
  const requests: SeenRequest[] = [];
  const listener: RequestListener = async (incoming, outgoing) => {
    const pieces: Uint8Array[] = [];
    try {
      for await (const piece of incoming) pieces.push(piece);
    } catch {
      return; // The client disconnected mid-request.
    }
    const { pathname, searchParams } = new URL(incoming.url!, 'http://here');
    const { headers, method = '' } = incoming;
    const request = { method, path: pathname, query: searchParams, headers, body: Buffer.concat(pieces) };
    const response = script(request, requests.push(request) - 1);
    if (response === 'silence') return;
    if (response === 'cut') return void incoming.socket.destroy();
    const body = Buffer.from(response.body ?? '');
    if (response.busyUntil !== undefined) {
      const timer = setInterval(() => outgoing.write(' '), 20);
      await response.busyUntil;
      clearInterval(timer);
      return void outgoing.end(body);
    }
    outgoing.writeHead(response.status ?? 200, { 'content-length': body.length, ...response.headers });
    if (response.cutAt === undefined || method === 'HEAD') return void outgoing.end(body);
    outgoing.write(body.subarray(0, response.cutAt), () => incoming.socket.destroy());
  };
  const server = tls === undefined ? createServer(listener) : createTlsServer(tls, listener);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  return {
    url: `${tls === undefined ? 'http' : 'https'}://127.0.0.1:${(server.address() as AddressInfo).port}`,
    requests,
    close: () =>
      new Promise((resolve) => {
        server.close(() => resolve());
        server.closeAllConnections();
      }),
  };
}
