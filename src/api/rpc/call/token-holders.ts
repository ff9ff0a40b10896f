// Remembers which caller a transport token was given to. A call that presents only the token moves blobs with that caller's
// rights, for as long as the caller itself has them. When an HTTP/2 session redeems the token, the entry moves to that session;
// without a session it is dropped.

import { limits } from '../../../base/limits.js';
import type { Caller } from '../../auth/credentials.js';

export class TokenHolders {
  /** The callers of tokens that no session owns yet; the oldest token first. */
  readonly #issued = new Map<string, Caller>();
  readonly #owned = new WeakMap<object, Map<string, Caller>>();

  /** Notes which caller a token was given to, unless that caller has no credentials. */
  hold(token: string, caller: Caller): void {
    if (caller.authorization === undefined && caller.certificateName === undefined) return;
    if (this.#issued.size >= limits.tokenHoldersCountMax) {
      const [oldest] = this.#issued.keys();
      this.#issued.delete(oldest!);
    }
    this.#issued.set(token, caller);
  }

  /** The caller of a token that was redeemed just now, or that the session owns. */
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
