// Fault-injecting proxies and fake servers for the tests of the SDKs.

import { readFileSync } from 'node:fs';
import {
  createServer,
  type IncomingHttpHeaders,
  type IncomingMessage,
  type RequestListener,
  request,
  type ServerResponse,
} from 'node:http';
import { createServer as createTlsServer } from 'node:https';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { parseChunking } from '../../src/server/config/parse-settings.js';
import { basic } from '../support/access/accounts.js';
import type { CertificateFile } from '../support/network/certificates.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import { silentAddress } from '../support/network/silent-address.js';
import { serve } from '../support/servers/served.js';
import { MemoryStore } from '../support/stores/memory-store.js';

export interface FaultyServer {
  readonly address: string;
  close(): void;
}

type Handler = (incoming: IncomingMessage, response: ServerResponse, target: string) => void;

function passOn(
  incoming: IncomingMessage,
  response: ServerResponse,
  target: string,
  headers: IncomingHttpHeaders = incoming.headers,
): void {
  const onwards = request(target + incoming.url, { method: incoming.method, headers }, (upstream) => {
    response.writeHead(upstream.statusCode!, upstream.headers);
    upstream.pipe(response);
  });
  onwards.on('error', () => response.destroy());
  incoming.pipe(onwards);
}

/** Forwards the request, and lets `change` edit the whole response. */
function passChanged(
  incoming: IncomingMessage,
  response: ServerResponse,
  target: string,
  change: (body: Buffer, headers: IncomingHttpHeaders) => Buffer | Promise<Buffer>,
): void {
  const onwards = request(
    target + incoming.url,
    { method: incoming.method, headers: incoming.headers },
    async (upstream) => {
      const { 'transfer-encoding': _, ...headers } = upstream.headers;
      const body = await change(await buffer(upstream), headers);
      response.writeHead(upstream.statusCode!, { ...headers, 'content-length': body.length }).end(body);
    },
  );
  onwards.on('error', () => response.destroy());
  incoming.pipe(onwards);
}

/** Flips one bit in the first and the last occurrence of "fragile". In a batch they belong to different files. */
function flipBit(body: Buffer): Buffer {
  for (const at of new Set([body.indexOf('fragile'), body.lastIndexOf('fragile')])) if (at >= 0) body[at]! ^= 1;
  return body;
}

/** The client must then fetch the manifest, as it does for a large file. */
function withoutManifest(body: Buffer, headers: IncomingHttpHeaders): Buffer {
  delete headers['cairn-manifest'];
  return body;
}

function withoutTags(body: Buffer, headers: IncomingHttpHeaders): Buffer {
  delete headers.etag;
  return body;
}

function changing(change: Parameters<typeof passChanged>[3]): () => Handler {
  return () => (incoming, response, target) => passChanged(incoming, response, target, change);
}

function isDownload({ url }: IncomingMessage): boolean {
  return /^\/api\/v1\/files\/(f_\w+|batch\/download)(\?|$)/.test(url!);
}

function refuse(response: ServerResponse, status: number, text: string): void {
  response.writeHead(status, { 'content-length': text.length }).end(text);
}

/** Factories, because some handlers keep state per server. */
const handlers: Readonly<Record<string, () => Handler>> = {
  'ignores ranges': () => (incoming, response, target) => {
    const { range, ...headers } = incoming.headers;
    passOn(incoming, response, target, headers);
  },
  'returns another range': () => (incoming, response, target) => {
    const { range, ...headers } = incoming.headers;
    passOn(incoming, response, target, range === undefined ? headers : { ...headers, range: 'bytes=1-' });
  },
  'is busy every other time': () => {
    let count = 0;
    return (incoming, response, target) => {
      if (count++ % 2 === 0) refuse(response, 503, '{"code":3001,"error":"NETWORK_ERROR","message":"busy"}');
      else passOn(incoming, response, target);
    };
  },
  'knows ann alone': () => (incoming, response, target) => {
    if (incoming.headers.authorization === basic('ann', 'größe: 12')) passOn(incoming, response, target);
    else refuse(response, 401, '{"code":5001,"error":"AUTHENTICATION_FAILED","message":"invalid credentials"}');
  },
  'lets an earlier sender go first': () => (incoming, response, target) => {
    const url = new URL(incoming.url!, target);
    const earlier = url.searchParams.get('after');
    if (earlier === null || earlier === url.searchParams.get('sender')) return passOn(incoming, response, target);
    url.searchParams.set('sender', earlier);
    const headers = { 'content-type': 'application/octet-stream' };
    void fetch(url, { method: 'PUT', headers, body: 'xyz' }).then(() => passOn(incoming, response, target));
  },
  'lets a rival write before each completion': () => async (incoming, response, target) => {
    const session = /^(\/api\/v1\/uploads\/\w+)\/complete/.exec(incoming.url!)?.[1];
    if (session !== undefined) {
      const headers = { authorization: incoming.headers.authorization! };
      const { data } = (await (await fetch(target + session, { headers })).json()) as { data: { file_name: string } };
      await (await fetch(`${target}/files/${data.file_name}`, { method: 'PUT', headers, body: 'rival' })).text();
    }
    passOn(incoming, response, target);
  },
  'is full': () => (incoming, response, target) => {
    if (incoming.method !== 'PUT') return passOn(incoming, response, target);
    const error = '{"code":4003,"error":"STORAGE_ERROR","message":"the disk of the server is full"}';
    incoming.resume().on('end', () => refuse(response, 507, error));
  },
  'is in maintenance': () => (incoming, response, target) => {
    if (incoming.method !== 'PUT' && incoming.method !== 'POST') return passOn(incoming, response, target);
    const error = '{"code":2001,"error":"NO_AVAILABLE_NODE","message":"the node is in maintenance"}';
    incoming.resume().on('end', () => refuse(response, 503, error));
  },
  'flips a bit': changing(flipBit),
  'drops entity tags, and flips a bit': changing((body, headers) => flipBit(withoutTags(body, headers))),
  'shortens downloads': () => (incoming, response, target) =>
    passChanged(incoming, response, target, (body) => (isDownload(incoming) ? body.subarray(0, 0) : body)),
  'lengthens downloads': () => (incoming, response, target) =>
    passChanged(incoming, response, target, (body) =>
      isDownload(incoming) ? Buffer.concat([body, Buffer.from('!')]) : body,
    ),
  'damages manifests': () => (incoming, response, target) =>
    passChanged(incoming, response, target, (body, headers) =>
      incoming.url!.startsWith('/blobs/') ? body.subarray(0, -1) : withoutManifest(body, headers),
    ),
  'stores a new version of "busy" during downloads': () => (incoming, response, target) =>
    passChanged(incoming, response, target, async (body, headers) => {
      const form = new FormData();
      form.set('file', new Blob(['newer']), 'busy');
      if (isDownload(incoming)) await (await fetch(`${target}/api/v1/files`, { method: 'POST', body: form })).text();
      return withoutManifest(body, headers);
    }),
  'flips a bit after a cut': () => (incoming, response, target) => {
    if (!isDownload(incoming) || incoming.headers.range !== undefined)
      return passChanged(incoming, response, target, flipBit);
    request(target + incoming.url, { headers: incoming.headers }, async (upstream) => {
      const body = await buffer(upstream);
      response.writeHead(200, upstream.headers).write(body.subarray(0, body.length / 2), () => response.destroy());
    }).end();
  },
  'shows a login page for downloads': () => (incoming, response, target) => {
    if (!isDownload(incoming)) return passOn(incoming, response, target);
    response.writeHead(200, { 'content-type': 'text/html' }).end('<html>Please sign in</html>');
  },
  'is something else': () => (_incoming, response) => refuse(response, 404, '<html>'),
};

/** `kind` is a server kind from `sdk/cases.json`. Only servers with accounts use TLS. */
export async function startFaultyServer(
  kind: string,
  target: string,
  certificate: CertificateFile,
): Promise<FaultyServer> {
  if (kind === 'right') return { address: target, close: () => {} };
  if (kind === 'gone') return { address: silentAddress, close: () => {} };
  const [, chunkSize, fault = 'right'] = /^has chunks of (\w+)(?:, and (.+))?$/.exec(kind) ?? [];
  if (chunkSize !== undefined) {
    const { url, server } = await serve(new MemoryStore(), { chunking: parseChunking(`fixed:${chunkSize}`) });
    const proxy = await startFaultyServer(fault, url, certificate);
    return {
      address: proxy.address,
      close: () => {
        proxy.close();
        void server.close();
      },
    };
  }
  if (kind.startsWith('cuts')) {
    const proxy = await startCuttingProxy(target);
    proxy[kind === 'cuts uploads' ? 'cutAfterBytesToServer' : 'cutAfterBytes'] = 300_000;
    return { address: proxy.url, close: () => void proxy.close() };
  }
  const handle = handlers[kind]!();
  const listener: RequestListener = (incoming, response) => handle(incoming, response, target);
  const isSecure = kind === 'knows ann alone';
  const [cert, key] = [certificate.cert, certificate.key].map((path) => readFileSync(path));
  const server = isSecure ? createTlsServer({ cert, key }, listener) : createServer(listener);
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  const { port } = server.address() as AddressInfo;
  return {
    address: `${isSecure ? 'https' : 'http'}://127.0.0.1:${port}`,
    close: () => {
      server.close();
      server.closeAllConnections();
    },
  };
}
