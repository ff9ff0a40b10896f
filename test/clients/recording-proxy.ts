// An HTTP/1.1 proxy that records its requests, and lets a test choose a fault for each.

import { once } from 'node:events';
import { createServer, type IncomingHttpHeaders, type IncomingMessage, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { onTestFinished } from 'vitest';

export interface Fault {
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
  /** Runs once the server has responded, or has lost the connection. */
  readonly meanwhile?: () => Promise<unknown>;
  readonly loses?: 'half of the request' | 'response' | 'half of the body';
}

interface RecordedRequest {
  /** The method, and the path without its query. */
  readonly line: string;
  readonly headers: IncomingHttpHeaders;
  /** What the connection had delivered when the head was complete. */
  readonly receivedBytes: number;
  /** Set once the body has arrived. */
  bodyBytes?: number;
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
    const recorded: RecordedRequest = { line, headers, receivedBytes: incoming.socket.bytesRead };
    const {
      refusal,
      redirects,
      bodyBytesMax = Infinity,
      before,
      damages,
      meanwhile,
      loses,
    } = faultOf(line, requests.push(recorded) - 1, headers) || {};
    if (refusal === 'reset') return void response.destroy();
    try {
      const sent = await buffer(incoming);
      recorded.bodyBytes = sent.length;
      if (damages) sent[sent.length >> 1]! ^= 1;
      if (refusal) return void response.writeHead(refusal, { 'content-type': 'text/html' }).end('<html>');
      if (redirects) return void response.writeHead(301, { location: target + path }).end();
      if (sent.length > bodyBytesMax) return void response.writeHead(413).end();
      await before?.();
      if (loses === 'half of the request') {
        const cut = request(target, { method, path, headers, agent: false }).on('error', () => {});
        // A reset would discard the bytes that the server has not read yet.
        cut.write(sent.subarray(0, sent.length >> 1), () => cut.socket!.end());
        await new Promise((resolve) => cut.on('response', (upstream) => upstream.resume()).once('close', resolve));
        await meanwhile?.();
        return void response.destroy();
      }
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
