// An HTTP/1.1 proxy that records its requests, and lets a test choose a fault for each.

import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';

interface Fault {
  /** Responds with this status and a page of its own, or resets the connection, instead of forwarding the request. */
  readonly refusal?: number | 'reset';
  /** Responds with a 301 to the target. */
  readonly redirects?: boolean;
  /** Refuses a longer body with 413. */
  readonly bodyBytesMax?: number;
  /** Runs before the request is forwarded. */
  readonly before?: () => Promise<unknown>;
  /** Flips a bit in the middle of the request's body. */
  readonly damages?: boolean;
  /** Runs once the server has responded. */
  readonly meanwhile?: () => Promise<unknown>;
  readonly loses?: 'response' | 'half of the body';
}

interface RecordedRequest {
  /** The method, and the path without its query. */
  readonly line: string;
  readonly headers: IncomingHttpHeaders;
  /** What the connection had delivered when the head was complete. */
  readonly receivedBytes: number;
}

/** The proxy closes when the test ends. */
export async function startRecordingProxy(
  target: string,
  faultOf: (line: string, index: number, headers: IncomingHttpHeaders) => Fault | false = () => false,
): Promise<{ readonly url: string; readonly requests: readonly RecordedRequest[] }> {
  const requests: RecordedRequest[] = [];
  const server = createServer(async (incoming, response) => {
    const { method, url: path, headers } = incoming;
    const line = `${method} ${path!.split('?')[0]}`;
    const {
      refusal,
      redirects,
      bodyBytesMax = Infinity,
      before,
      damages,
      meanwhile,
      loses,
    } = faultOf(line, requests.push({ line, headers, receivedBytes: incoming.socket.bytesRead }) - 1, headers) || {};
    if (refusal === 'reset') return void response.destroy();
    try {
      const sent = await buffer(incoming);
      if (damages) sent[sent.length >> 1]! ^= 1;
      if (refusal) return void response.writeHead(refusal, { 'content-type': 'text/html' }).end('<html>');
      if (redirects) return void response.writeHead(301, { location: target + path }).end();
      if (sent.length > bodyBytesMax) return void response.writeHead(413).end();
      await before?.();
      const [upstream] = (await once(request(target, { method, path, headers }).end(sent), 'response')) as [
        IncomingMessage,
      ];
      const body = await buffer(upstream);
      await meanwhile?.();
      if (loses === 'response') return void response.destroy();
      response.writeHead(upstream.statusCode!, upstream.headers);
      if (loses === undefined) response.end(body);
      else response.write(body.subarray(0, body.length / 2), () => response.destroy());
    } catch {
      response.destroy();
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  return { url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`, requests };
}
