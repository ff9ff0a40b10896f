// The page that people use a server with, as `npm run build` has made it: one document, and beside it files whose names change with
// their content. It comes without credentials and asks for them itself. Its policy lets in scripts of this server alone.

import { contentType } from 'mime-types';
import { CairnError } from '../../base/errors.js';
import { codingWeights } from './accept-encoding.js';
import type { Route } from './router.js';

export interface BrowserPageDeps {
  /** The page itself. */
  readonly document: Uint8Array;
  /** A file that belongs to it, by its name; undefined if there is none. With `.gz` behind the name, the same file compressed. */
  readFile(name: string): Promise<Uint8Array | undefined>;
}

const policy = [
  "default-src 'none'",
  // Hashes are computed in WebAssembly.
  "script-src 'self' 'wasm-unsafe-eval'",
  "style-src 'self'",
  "img-src 'self' blob: data:",
  "media-src 'self' blob:",
  "connect-src 'self'",
  "worker-src 'self'",
  // Into a frame that nobody sees goes what is saved.
  "frame-src 'self'",
  "form-action 'self'",
  "base-uri 'none'",
  "frame-ancestors 'none'",
].join('; ');

// Without any referrer, forms of the page would not say where they come from, and be refused.
const always = { 'x-content-type-options': 'nosniff', 'referrer-policy': 'same-origin' };

export function browserPageRoutes({ document, readFile }: BrowserPageDeps): Route[] {
  return [
    {
      path: '/',
      // Programs do not ask for HTML, and find nothing here.
      accept: 'text/html',
      methods: {
        GET: {
          need: 'public',
          handle: () => ({
            status: 200,
            headers: {
              ...always,
              'content-type': 'text/html; charset=utf-8',
              'content-security-policy': policy,
              // Another version has other files.
              'cache-control': 'no-store',
            },
            body: document,
          }),
        },
      },
    },
    {
      path: '/ui/{name}',
      methods: {
        GET: {
          need: 'public',
          async handle(exchange, name) {
            const takesGzip = (codingWeights(exchange.header('accept-encoding') ?? '').get('gzip') ?? 0) > 0;
            const compressed = takesGzip ? await readFile(`${name}.gz`) : undefined;
            const body = compressed ?? (await readFile(name!));
            if (body === undefined) throw new CairnError('not_found', 'there is nothing here');
            const headers = {
              ...always,
              'content-type': contentType(name!) || 'application/octet-stream',
              'content-security-policy': policy,
              'cache-control': 'public, max-age=31536000, immutable',
              vary: 'accept-encoding',
              // The worker that adds credentials to requests for media serves the page above these files.
              'service-worker-allowed': '../',
              ...(compressed && { 'content-encoding': 'gzip' }),
            };
            return { status: 200, headers, body };
          },
        },
      },
    },
  ];
}
