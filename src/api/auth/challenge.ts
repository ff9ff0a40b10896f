// Controls HTTP authentication in browsers. A Basic challenge opens the browser's login dialog, even for a script's
// request, and the browser then resends that password until it exits. Pages with their own login form opt out of both.

import type { IncomingHttpHeaders } from 'node:http';

const basic = 'Basic realm="cairn", charset="UTF-8"';
const bearer = 'Bearer realm="cairn"';
const loginPath = /\/cairn\.v1\.AccountService\/(Login|RefreshToken)$/;

/**
 * The `WWW-Authenticate` lines for a rejected request (RFC 9110 section 11.6.1). A request with a token or
 * `X-Requested-With` gets no Basic challenge, and nor does a login. Otherwise Basic comes first, on its own line, because
 * Chromium reads only the first scheme of a line, and over HTTP/2 only the first overall.
 */
export function challengeFor(header: (name: string) => unknown, path = ''): string[] {
  const hasOwnLogin = header('x-requested-with') !== undefined || /^bearer /i.test(`${header('authorization')}`);
  return hasOwnLogin || loginPath.test(path) ? [bearer] : [basic, bearer];
}

/**
 * The effective `Authorization` of an RPC. A page sends `Cairn-Ignore-Basic` to suppress the password that the browser
 * adds. `credentials: 'omit'` would also drop client certificates and proxy cookies.
 */
export function authorizationOf({
  authorization,
  'cairn-ignore-basic': ignores,
}: IncomingHttpHeaders): string | undefined {
  return ignores !== undefined && /^basic /i.test(authorization ?? '') ? undefined : authorization;
}
