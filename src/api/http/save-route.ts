// Lets the web UI stream an authenticated download to disk, by submitting a form whose response is the content. A
// browser's own downloads carry no Authorization header, and a token in the URL would end up in logs and histories.

import { concatBytes } from '../../base/bytes.js';
import { CairnError } from '../../base/errors.js';
import { kib } from '../../base/units.js';
import type { Authorizer } from '../auth/authorizer.js';
import { clientOf, type ProxyDeps } from '../auth/connection.js';
import type { Exchange } from './exchange.js';
import { readBody } from './request-body.js';
import type { Found, Route } from './router.js';
import { dispositionOf } from './v1/download-file.js';

/** Largest form with which the web UI starts a download: a path with its selection, a name and a token. */
const saveFormBytesMax = 128 * kib;

export interface SaveRouteDeps extends ProxyDeps {
  readonly authorizer: Authorizer;
  /** Routes a GET of this path. */
  find(path: string): Found;
}

export function saveRoute({ authorizer, find, proxies }: SaveRouteDeps): Route {
  return {
    path: '/save',
    methods: {
      POST: {
        // The handler calls the authorizer once it has read the token.
        need: 'public',
        parameters: 'unchecked',
        async handle(exchange) {
          const form = await readForm(exchange);
          const [path = '', token = '', name = ''] = ['path', 'token', 'name'].map((field) => form.get(field) ?? '');
          exchange.becomeGet(path);
          const { need, isEndless, handle } = find(exchange.path);
          const { address, certificateName } = clientOf({ proxies }, exchange.request);
          const caller = { authorization: `Bearer ${token}`, address, certificateName };
          exchange.admitted(authorizer, await authorizer.admit(caller, need), need, { isEndless });
          const { headers, ...response } = await handle(exchange);
          return { ...response, headers: { ...headers, 'content-disposition': dispositionOf({ name }) } };
        },
      },
    },
  };
}

async function readForm(exchange: Exchange): Promise<URLSearchParams> {
  const pieces: Uint8Array[] = [];
  for await (const piece of readBody(exchange)) {
    pieces.push(new Uint8Array(piece));
    if (exchange.bytesIn <= saveFormBytesMax) continue;
    throw new CairnError('too_large', `the form must not exceed ${saveFormBytesMax} bytes`);
  }
  return new URLSearchParams(new TextDecoder().decode(concatBytes(pieces)));
}
