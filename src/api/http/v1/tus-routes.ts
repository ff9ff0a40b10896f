// The tus protocol, version 1.0 (tus.io), over the same upload sessions as upload-routes.ts. `@tus/server` speaks it; requests
// and answers pass through here, so that bodies are read, and errors are answered, as everywhere else.

import { ReadableStream } from 'node:stream/web';
import { type Locker, Server } from '@tus/server';
import { CairnError, type ErrorCode } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import type { Exchange } from '../exchange.js';
import { readBody } from '../request-body.js';
import { type HttpResponse, Refusal } from '../response.js';
import type { Route } from '../router.js';
import { wantedReplicas } from '../write-blob.js';
import { copiesMetadata, TusStore } from './tus-store.js';
import type { UploadRoutesDeps } from './upload-routes.js';

const path = '/api/v1/tus';
const version = '1.0.0';

/** The upload sessions themselves make sure that only one request at a time appends to them. */
const noLocks: Locker = { newLock: () => ({ lock: async () => {}, unlock: async () => {} }) };

export function tusRoutes({ uploads, cluster }: UploadRoutesDeps): Route[] {
  const store = new TusStore(uploads);
  const failures = new WeakMap<object, unknown>();
  const server = new Server({
    path,
    datastore: store,
    locker: noLocks,
    // Without the host, since clients may know this server by several names. `handle` makes it relative to the request.
    relativeLocation: true,
    maxSize: limits.blobBytesMax,
    // The front alone decides about other origins.
    allowedOrigins: () => false,
    onUploadFinish: async (_request, { id }) => ({ headers: { 'X-File-Id': (await uploads.complete(id)).fileId } }),
    onResponseError(request, error) {
      failures.set(request, error);
      return undefined;
    },
  });

  async function handle(exchange: Exchange, method: string): Promise<HttpResponse> {
    const asked = exchange.header('tus-resumable') ?? 'nothing of it';
    if (asked !== version && !['GET', 'HEAD', 'OPTIONS'].includes(method)) {
      const refusal = new CairnError('failed_precondition', `this server speaks tus ${version}, the client ${asked}`);
      throw new Refusal(refusal, { 'tus-resumable': version, 'tus-version': version });
    }
    if (method === 'POST' || method === 'PATCH') cluster.refuseWrites();
    const request = webRequest(exchange, method);
    const response = await server.handleWeb(request);
    const text = await response.text();
    const headers = headersOf(response);
    if (headers.location !== undefined) headers.location = exchange.locationOf(headers.location);
    if (response.status >= 400) throw refusalOf(failures.get(request), response.status, text, headers);
    return { status: response.status, headers, body: Buffer.from(text) };
  }

  /** The handlers for a path where tus takes these methods. POST has one on every path, since it may stand for another method. */
  const methodsOf = (taken: readonly string[]): Route['methods'] => {
    const serve = async (exchange: Exchange) => {
      const method = methodOf(exchange);
      if (taken.includes(method)) return handle(exchange, method);
      const allow = taken.join(', ');
      throw new Refusal(new CairnError('unimplemented', `this takes ${allow}`), { allow }, 405);
    };
    const needs = { GET: 'read', OPTIONS: 'public', PATCH: 'write', DELETE: 'write', POST: 'write' } as const;
    const served = Object.entries(needs).filter(([method]) => method === 'POST' || taken.includes(method));
    return Object.fromEntries(served.map(([method, need]) => [method, { need, handle: serve }]));
  };
  const collection = methodsOf(['POST', 'OPTIONS']);
  return [
    { path, methods: collection },
    { path: `${path}/`, methods: collection },
    { path: `${path}/{upload_id}`, methods: methodsOf(['GET', 'HEAD', 'PATCH', 'DELETE', 'OPTIONS']) },
  ];
}

/** The method that the client means. Some clients can send nothing but POST, and name the method in a header. */
function methodOf(exchange: Exchange): string {
  const { method } = exchange;
  return method === 'POST' ? (exchange.header('x-http-method-override')?.toUpperCase() ?? method) : method;
}

/** The request for `@tus/server`, with only those headers that the protocol needs. */
function webRequest(exchange: Exchange, method: string): Request {
  const headers = new Headers();
  for (const name of Object.keys(exchange.request.headers)) {
    if (/^(upload|content)-/.test(name)) headers.set(name, exchange.header(name)!);
  }
  headers.set('tus-resumable', version);
  // Some clients write a space behind the comma, and joining two header lines adds one.
  const metadata = (headers.get('upload-metadata') ?? '').split(',').map((pair) => pair.trim());
  const copies = wantedReplicas(exchange);
  // `@tus/server` hands the store nothing else of the request.
  if (copies !== undefined) metadata.push(`${copiesMetadata} ${btoa(`${copies}`)}`);
  const pairs = metadata.filter((pair) => pair !== '').join(',');
  if (pairs !== '') headers.set('upload-metadata', pairs);
  const hasBody = method === 'POST' || method === 'PATCH';
  const body = hasBody ? { body: ReadableStream.from(readBody(exchange)), duplex: 'half' as const } : {};
  return new Request(`http://localhost${exchange.path}`, { method, headers, ...body });
}

/** The headers to pass on. The length is counted again when the answer is sent, and the front decides who may read it. */
function headersOf(response: Response): Record<string, string> {
  const kept = [...response.headers].filter(
    ([name]) => !/^(content-(length|type)|connection|access-control-.*)$/.test(name),
  );
  return Object.fromEntries(kept);
}

/** When `@tus/server` itself refuses, there is a status and a text; when an upload session does, there is an error of ours. */
function refusalOf(failure: unknown, status: number, text: string, headers: Record<string, string>): Refusal {
  if (failure instanceof Error) return new Refusal(failure, headers);
  return new Refusal(new CairnError(codeOf[status] ?? 'invalid_argument', text.trim()), headers, status);
}

const codeOf: Readonly<Record<number, ErrorCode>> = {
  404: 'not_found',
  409: 'conflict',
  410: 'not_found',
  412: 'failed_precondition',
  413: 'too_large',
  500: 'internal',
  501: 'unimplemented',
};
