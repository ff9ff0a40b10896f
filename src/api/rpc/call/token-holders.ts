// Maps transport tokens to the callers that obtained them. A call that presents only the token has that caller's
// permissions, as long as the caller keeps them. When a token is redeemed, its entry moves to the HTTP/2 session, or is
// dropped if there is none.

import { boundedMap } from '../../../base/memory/bounded-map.js';
import type { Caller } from '../../auth/credentials.js';

/** Issued transport tokens whose caller is remembered until an HTTP/2 session redeems them. */
export const tokenHoldersCountMax = 4096;

export class TokenHolders {
  /** Tokens that are not redeemed yet. */
  readonly #issued = boundedMap<string, Caller>(tokenHoldersCountMax);
  readonly #owned = new WeakMap<object, Map<string, Caller>>();

  /** Records a token's holder, unless the caller has no credentials. */
  hold(token: string, caller: Caller): void {
    if (caller.authorization === undefined && caller.certificateName === undefined) return;
    this.#issued.set(token, caller);
  }

  /** Returns the holder of a token that was just redeemed, or that the session owns. */
  holder(text: string, session: object | undefined): Caller | undefined {
    const token = text.toLowerCase();
    const owned = session && this.#owned.get(session);
    const caller = owned?.get(token) ?? this.#issued.get(token);
    if (caller === undefined || !this.#issued.delete(token)) return caller;
    // This map is bounded by the number of tokens that a session may own.
    if (session !== undefined) this.#owned.set(session, (owned ?? new Map<string, Caller>()).set(token, caller));
    return caller;
  }
}
