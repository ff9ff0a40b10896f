// The tus 1.0 protocol (tus.io), on the same upload sessions as upload-routes.ts. `@tus/server` implements it. This
// adapter makes it read bodies and report errors like all other routes.

import { ReadableStream } from 'node:stream/web';
import { type Locker, Server } from '@tus/server';
import { hashesEqual } from '../../../base/digest.js';
import { CairnError, type ErrorCode, isError } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { refuseUnknownNames } from '../../../base/unknown-names.js';
import type { NamedFiles } from '../../../names/file/named-files.js';
import { allows } from '../../auth/grants.js';
import { authorizeName } from '../../auth/principal.js';
import { authorizeUpload, seesUploadMetadata, sessionRights } from '../../auth/upload-access.js';
import type { Exchange } from '../exchange.js';
import { readBody } from '../request-body.js';
import { type HttpResponse, Refusal } from '../response.js';
import type { Route } from '../router.js';
import { fileNameOf, type TusSessions, TusStore } from './tus-store.js';
import { sessionOptions } from './upload-options.js';

const path = '/api/v1/tus';
const version = '1.0.0';

/** Applications choose their own metadata, so only the keys that look like a condition are refused. */
const conditionKey =
  /^(if(match|nonematch|unmodifiedsince|version|exists|notexists)|failifexists|expectedversion|overwrite|dryrun)$/i;

/** Upload sessions do their own locking. */
const noLocks: Locker = { newLock: () => ({ lock: async () => {}, unlock: async () => {} }) };

export interface TusRoutesDeps {
  readonly uploads: TusSessions;
  readonly files: Pick<NamedFiles, 'findByName'>;
}

export function tusRoutes({ uploads, files }: TusRoutesDeps): Route[] {
  const failures = new WeakMap<object, unknown>();
  const exchanges = new WeakMap<object, Exchange>();
  const serverOn = (store: TusStore) =>
    new Server({
      path,
      datastore: store,
      locker: noLocks,
      // Omit the host, since clients may reach this server by several names. `handle` makes it relative to the request.
      relativeLocation: true,
      maxSize: protocolLimits.blobBytesMax,
      // The dispatcher handles CORS.
      allowedOrigins: () => false,
      async onUploadCreate(request, upload) {
        const conditions = Object.keys(upload.metadata ?? {}).filter((key) =>
          conditionKey.test(key.replace(/[-_]/g, '')),
        );
        refuseUnknownNames(conditions, [], 'a field', 'tus takes no conditions');
        const exchange = exchanges.get(request)!;
        authorizeName(exchange.principal, 'write', fileNameOf(upload));
        const contentType = upload.metadata?.filetype ?? upload.metadata?.type ?? undefined;
        const options = sessionOptions(exchange, { ifExists: undefined, contentType });
        store.options.set(upload, { rights: sessionRights(exchange.principal), ...options });
        return {};
      },
      onUploadFinish: async (_request, { id }) => ({ headers: { 'X-File-Id': (await uploads.complete(id)).fileId } }),
      onResponseError(request, error) {
        failures.set(request, error);
        return undefined;
      },
    });

  const forWriters = serverOn(new TusStore(uploads, { completesOnLookup: true }));
  const forReaders = serverOn(new TusStore(uploads, { completesOnLookup: false }));

  async function handle(exchange: Exchange, method: string, server = forWriters): Promise<HttpResponse> {
    const requested = exchange.header('tus-resumable') ?? 'none';
    if (requested !== version && !['GET', 'HEAD', 'OPTIONS'].includes(method)) {
      const refusal = new CairnError('failed_precondition', `Tus-Resumable must be ${version}, got ${requested}`);
      throw new Refusal(refusal, { 'tus-resumable': version, 'tus-version': version });
    }
    const request = webRequest(exchange, method);
    exchanges.set(request, exchange);
    const response = await server.handleWeb(request);
    const text = await response.text();
    const headers = headersOf(response);
    if (headers.location !== undefined) headers.location = exchange.locationOf(headers.location);
    if (response.status >= 400) throw refusalOf(failures.get(request), response.status, text, headers);
    return { status: response.status, headers, body: Buffer.from(text) };
  }

  /** A client that remembers a finished upload would report success without storing anything. After a 404 it starts again. */
  async function refuseSuperseded(uploadId: string): Promise<void> {
    const done = await uploads.findDone(uploadId);
    if (done === undefined) return;
    const latest = await files.findByName(fileNameOf({ id: done.name, metadata: done.metadata }));
    if (latest !== undefined && hashesEqual(latest.manifest, done.manifest)) return;
    const refusal = new CairnError('not_found', "this upload's file has since been replaced or renamed");
    throw new Refusal(refusal, { 'tus-resumable': version, 'cache-control': 'no-store' });
  }

  async function head(exchange: Exchange, uploadId: string): Promise<HttpResponse> {
    await refuseSuperseded(uploadId);
    const mayWrite = allows(exchange.principal, 'write', (await uploads.originOf(uploadId))?.name ?? '');
    const response = await handle(exchange, 'HEAD', mayWrite ? forWriters : forReaders);
    if (await seesUploadMetadata(uploads, exchange.principal, uploadId)) return response;
    const { 'upload-metadata': _, ...headers } = response.headers;
    return { ...response, headers };
  }

  /** The handlers for a path on which tus supports these methods. POST is always routed, for method overrides. */
  const methodsOf = (supported: readonly string[]): Route['methods'] => {
    const serve = async (exchange: Exchange, uploadId?: string) => {
      const method = methodOf(exchange);
      if (supported.includes(method)) {
        const need = exchange.method === 'GET' || exchange.method === 'HEAD' ? 'resume:name' : 'write:name';
        if (uploadId !== undefined && method !== 'OPTIONS')
          await authorizeUpload(uploads, exchange.principal, need, uploadId);
        return uploadId !== undefined && method === 'HEAD' ? head(exchange, uploadId) : handle(exchange, method);
      }
      const allow = supported.join(', ');
      throw new Refusal(new CairnError('unimplemented', `method not allowed: use ${allow}`), { allow }, 405);
    };
    const permissions = {
      GET: 'resume:name',
      OPTIONS: 'public',
      PATCH: 'write:name',
      DELETE: 'write:name',
      POST: 'write:name',
    } as const;
    const refusedInMaintenance = (exchange: Exchange) => ['POST', 'PATCH'].includes(methodOf(exchange));
    const served = Object.entries(permissions).filter(([method]) => method === 'POST' || supported.includes(method));
    return Object.fromEntries(
      served.map(([method, need]) => [
        method,
        { need, handle: serve, refusedInMaintenance, inWorkers: 'unlessTracing' },
      ]),
    );
  };
  const collection = methodsOf(['POST', 'OPTIONS']);
  return [
    { path, methods: collection },
    { path: `${path}/`, methods: collection },
    { path: `${path}/{upload_id}`, methods: methodsOf(['GET', 'HEAD', 'PATCH', 'DELETE', 'OPTIONS']) },
  ];
}

/** Applies `X-HTTP-Method-Override`, for clients that can only send POST. */
function methodOf(exchange: Exchange): string {
  const { method } = exchange;
  return method === 'POST' ? (exchange.header('x-http-method-override')?.toUpperCase() ?? method) : method;
}

/** Builds the request for `@tus/server`, with only the headers that the protocol uses. */
function webRequest(exchange: Exchange, method: string): Request {
  const headers = new Headers();
  for (const name of Object.keys(exchange.request.headers)) {
    if (/^(upload|content)-/.test(name)) headers.set(name, exchange.header(name)!);
  }
  headers.set('tus-resumable', version);
  // Some clients put a space after the comma, and joining two header lines adds one.
  const metadata = (headers.get('upload-metadata') ?? '').split(',').map((pair) => pair.trim());
  const pairs = metadata.filter((pair) => pair !== '').join(',');
  if (pairs !== '') headers.set('upload-metadata', pairs);
  const hasBody = method === 'POST' || method === 'PATCH';
  const body = hasBody ? { body: ReadableStream.from(readBody(exchange)), duplex: 'half' as const } : {};
  return new Request(`http://localhost${exchange.path}`, { method, headers, ...body });
}

/** The headers to forward. The length is recomputed on sending, and the dispatcher sets the CORS headers. */
function headersOf(response: Response): Record<string, string> {
  const kept = [...response.headers].filter(
    ([name]) => !/^(content-(length|type)|connection|access-control-.*)$/.test(name),
  );
  return Object.fromEntries(kept);
}

/** `@tus/server` fails with a status and a text, whereas an upload session throws an `Error`. */
function refusalOf(failure: unknown, status: number, text: string, headers: Record<string, string>): Refusal {
  if (isError(failure)) return new Refusal(failure, headers);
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
