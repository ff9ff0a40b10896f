// HTTP authentication as browsers do it. A browser opens its own login dialog for a Basic challenge, also in response to a script,
// and then sends that password with later requests until it is closed. Pages with a login form opt out of both.

import type { IncomingHttpHeaders } from 'node:http';

const basic = 'Basic realm="cairn", charset="UTF-8"';
const bearer = 'Bearer realm="cairn"';

/**
 * The lines of `WWW-Authenticate` for a refused request (RFC 9110 section 11.6.1). A request that has a token, or
 * `X-Requested-With`, gets no Basic challenge. Otherwise Basic comes first, on a line of its own: Chromium looks only at the first
 * scheme of a line, and over HTTP/2 only at the first of all.
 */
export function challengeFor(header: (name: string) => unknown): string[] {
  const hasOwnLogin = header('x-requested-with') !== undefined || /^bearer /i.test(`${header('authorization')}`);
  return hasOwnLogin ? [bearer] : [basic, bearer];
}

/**
 * The `Authorization` that counts for an RPC. With `Cairn-Ignore-Basic` a page leaves out the password that the browser adds.
 * It cannot do so by `credentials: 'omit'`, which also drops client certificates and the cookies of proxies.
 */
export function authorizationOf({
  authorization,
  'cairn-ignore-basic': ignores,
}: IncomingHttpHeaders): string | undefined {
  return ignores !== undefined && /^basic /i.test(authorization ?? '') ? undefined : authorization;
}
