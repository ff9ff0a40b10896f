// Serves the built web UI: one HTML document and assets with content-hashed names. They need no credentials; the UI
// prompts for a login. The content security policy allows only this server's scripts.

import { contentType } from 'mime-types';
import { CairnError } from '../../base/errors.js';
import { codingWeights } from './accept-encoding.js';
import type { Route } from './router.js';
import { homePageRoute } from './start-page.js';

export interface WebUiDeps {
  readonly document: Uint8Array;
  /** Reads an asset, or returns undefined. The name with `.gz` appended is its compressed form. */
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
  // Downloads target a hidden frame.
  "frame-src 'self'",
  "form-action 'self'",
  "base-uri 'none'",
  "frame-ancestors 'none'",
].join('; ');

// With `no-referrer` the UI's forms would send a null Origin, which the origin check refuses.
const always = { 'x-content-type-options': 'nosniff', 'referrer-policy': 'same-origin' };

export function webUiRoutes({ document, readFile }: WebUiDeps): Route[] {
  return [
    homePageRoute(document, { ...always, 'content-security-policy': policy }),
    {
      path: '/ui/{name}',
      methods: {
        GET: {
          need: 'public',
          async handle(exchange, name) {
            const takesGzip = (codingWeights(exchange.header('accept-encoding') ?? '').get('gzip') ?? 0) > 0;
            const compressed = takesGzip ? await readFile(`${name}.gz`) : undefined;
            const body = compressed ?? (await readFile(name!));
            if (body === undefined) throw new CairnError('not_found', 'not found');
            const headers = {
              ...always,
              'content-type': contentType(name!) || 'application/octet-stream',
              'content-security-policy': policy,
              'cache-control': 'public, max-age=31536000, immutable',
              vary: 'accept-encoding',
              // The service worker that adds credentials to media requests controls the document, one level up.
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
