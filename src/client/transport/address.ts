// Where a server is. Behind a proxy it may be below a path, which comes before all of the server's own paths.

import { CairnError } from '../../base/errors.js';

export interface Address {
  /** `http://HOST:PORT`, or https. */
  readonly origin: string;
  readonly host: string;
  readonly isTls: boolean;
  /** What paths begin with: nothing, or for example `/store`. */
  readonly prefix: string;
}

/** Reads `HOST:PORT` or a URL. Throws `invalid_argument` for anything else. */
export function addressOf(text: string): Address {
  const url = text.includes('://') ? text : `http://${text}`;
  const parsed = URL.canParse(url) ? new URL(url) : undefined;
  if (parsed === undefined || !/^https?:$/.test(parsed.protocol)) {
    throw new CairnError('invalid_argument', `${JSON.stringify(text)} is no server address: expected http://HOST:PORT`);
  }
  const { origin, host, protocol, pathname, username, password } = parsed;
  // They would be dropped silently, and every call made without an account.
  if (username !== '' || password !== '') {
    throw new CairnError('invalid_argument', `a name and a password do not belong into the address of ${host}`);
  }
  return { origin, host, isTls: protocol === 'https:', prefix: pathname.replace(/\/+$/, '') };
}
