// What may lie between a client and a server, or in the place of one.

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
import { basic } from '../support/accounts.js';
import type { CertificateFile } from '../support/certificates.js';
import { startCuttingProxy } from '../support/cutting-proxy.js';
import { MemoryStore } from '../support/memory-store.js';
import { serve } from '../support/served.js';
import { silentAddress } from '../support/silent-address.js';

export interface FaultyServer {
  readonly address: string;
  close(): void;
}

type Answer = (asked: IncomingMessage, answer: ServerResponse, target: string) => void;

function passOn(
  asked: IncomingMessage,
  answer: ServerResponse,
  target: string,
  headers: IncomingHttpHeaders = asked.headers,
): void {
  const onwards = request(target + asked.url, { method: asked.method, headers }, (answered) => {
    answer.writeHead(answered.statusCode!, answered.headers);
    answered.pipe(answer);
  });
  onwards.on('error', () => answer.destroy());
  asked.pipe(onwards);
}

/** Passes the request on, and lets `change` edit the whole response. */
function passChanged(
  asked: IncomingMessage,
  answer: ServerResponse,
  target: string,
  change: (body: Buffer, headers: IncomingHttpHeaders) => Buffer | Promise<Buffer>,
): void {
  const onwards = request(target + asked.url, { method: asked.method, headers: asked.headers }, async (answered) => {
    const { 'transfer-encoding': _, ...headers } = answered.headers;
    const body = await change(await buffer(answered), headers);
    answer.writeHead(answered.statusCode!, { ...headers, 'content-length': body.length }).end(body);
  });
  onwards.on('error', () => answer.destroy());
  asked.pipe(onwards);
}

/** Changes one bit in the first and in the last word "fragile", which in a batch belong to two files. */
function flipBit(body: Buffer): Buffer {
  for (const at of new Set([body.indexOf('fragile'), body.lastIndexOf('fragile')])) if (at >= 0) body[at]! ^= 1;
  return body;
}

/** As servers before 0.3.0, which send no manifest along, and no entity tag in the parts of a batch. */
function asOldServer(body: Buffer, headers: IncomingHttpHeaders): Buffer {
  delete headers['cairn-manifest'];
  return Buffer.from(body.toString('latin1').replace(/^(ETag|Cairn-Manifest): .*\r\n/gm, ''), 'latin1');
}

function withoutTags(body: Buffer, headers: IncomingHttpHeaders): Buffer {
  delete headers.etag;
  return body;
}

function changing(change: Parameters<typeof passChanged>[3]): () => Answer {
  return () => (asked, answer, target) => passChanged(asked, answer, target, change);
}

function isDownload({ url }: IncomingMessage): boolean {
  return /^\/api\/v1\/files\/(f_\w+|batch\/download)(\?|$)/.test(url!);
}

function refuse(answer: ServerResponse, status: number, text: string): void {
  answer.writeHead(status, { 'content-length': text.length }).end(text);
}

/** A new one for each server that is asked for, since some count. */
const answers: Readonly<Record<string, () => Answer>> = {
  'ignores ranges': () => (asked, answer, target) => {
    const { range, ...headers } = asked.headers;
    passOn(asked, answer, target, headers);
  },
  'returns another range': () => (asked, answer, target) => {
    const { range, ...headers } = asked.headers;
    passOn(asked, answer, target, range === undefined ? headers : { ...headers, range: 'bytes=1-' });
  },
  'is busy every other time': () => {
    let count = 0;
    return (asked, answer, target) => {
      if (count++ % 2 === 0) refuse(answer, 503, '{"code":3001,"error":"NETWORK_ERROR","message":"busy"}');
      else passOn(asked, answer, target);
    };
  },
  'knows ann alone': () => (asked, answer, target) => {
    if (asked.headers.authorization === basic('ann', 'größe: 12')) passOn(asked, answer, target);
    else refuse(answer, 401, '{"code":5001,"error":"AUTHENTICATION_FAILED","message":"who are you?"}');
  },
  'lets an earlier sender go first': () => (asked, answer, target) => {
    const url = new URL(asked.url!, target);
    const earlier = url.searchParams.get('after');
    if (earlier === null || earlier === url.searchParams.get('sender')) return passOn(asked, answer, target);
    url.searchParams.set('sender', earlier);
    const headers = { 'content-type': 'application/octet-stream' };
    void fetch(url, { method: 'PUT', headers, body: 'xyz' }).then(() => passOn(asked, answer, target));
  },
  'is full': () => (asked, answer, target) => {
    if (asked.method !== 'PUT') return passOn(asked, answer, target);
    const error = '{"code":4003,"error":"STORAGE_ERROR","message":"the disk of the server is full"}';
    asked.resume().on('end', () => refuse(answer, 507, error));
  },
  'is in maintenance': () => (asked, answer, target) => {
    if (asked.method !== 'PUT' && asked.method !== 'POST') return passOn(asked, answer, target);
    const error = '{"code":2001,"error":"NO_AVAILABLE_NODE","message":"the node is in maintenance"}';
    asked.resume().on('end', () => refuse(answer, 503, error));
  },
  'flips a bit': changing(flipBit),
  'is of version 0.2.0, and flips a bit': changing((body, headers) => flipBit(asOldServer(body, headers))),
  'drops entity tags, and flips a bit': changing((body, headers) => flipBit(withoutTags(body, headers))),
  'shortens downloads': () => (asked, answer, target) =>
    passChanged(asked, answer, target, (body) => (isDownload(asked) ? body.subarray(0, 0) : body)),
  'lengthens downloads': () => (asked, answer, target) =>
    passChanged(asked, answer, target, (body) => (isDownload(asked) ? Buffer.concat([body, Buffer.from('!')]) : body)),
  'damages manifests': () => (asked, answer, target) =>
    passChanged(asked, answer, target, (body, headers) =>
      asked.url!.startsWith('/blobs/') ? body.subarray(0, -1) : asOldServer(body, headers),
    ),
  'stores a new version of "busy" during downloads': () => (asked, answer, target) =>
    passChanged(asked, answer, target, async (body, headers) => {
      const form = new FormData();
      form.set('file', new Blob(['newer']), 'busy');
      if (isDownload(asked)) await (await fetch(`${target}/api/v1/files`, { method: 'POST', body: form })).text();
      return asOldServer(body, headers);
    }),
  'flips a bit after a cut': () => (asked, answer, target) => {
    if (!isDownload(asked) || asked.headers.range !== undefined) return passChanged(asked, answer, target, flipBit);
    request(target + asked.url, { headers: asked.headers }, async (answered) => {
      const body = await buffer(answered);
      answer.writeHead(200, answered.headers).write(body.subarray(0, body.length / 2), () => answer.destroy());
    }).end();
  },
  'shows a login page for downloads': () => (asked, answer, target) => {
    if (!isDownload(asked)) return passOn(asked, answer, target);
    answer.writeHead(200, { 'content-type': 'text/html' }).end('<html>Please sign in</html>');
  },
  'is something else': () => (_asked, answer) => refuse(answer, 404, '<html>'),
};

/** `kind` is a word of `sdk/cases.json`. Only servers with accounts speak TLS. */
export async function startFaultyServer(
  kind: string,
  target: string,
  certificate: CertificateFile,
): Promise<FaultyServer> {
  if (kind === 'right') return { address: target, close: () => {} };
  if (kind === 'gone') return { address: silentAddress, close: () => {} };
  if (kind.startsWith('has chunks of ')) {
    const { url, server } = await serve(new MemoryStore(), {
      chunking: parseChunking(`fixed:${kind.split(' ').at(-1)}`),
    });
    return { address: url, close: () => void server.close() };
  }
  if (kind.startsWith('cuts')) {
    const proxy = await startCuttingProxy(target);
    proxy[kind === 'cuts uploads' ? 'cutAfterBytesToServer' : 'cutAfterBytes'] = 300_000;
    return { address: proxy.url, close: () => void proxy.close() };
  }
  const answerAs = answers[kind]!();
  const listener: RequestListener = (asked, answer) => answerAs(asked, answer, target);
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
