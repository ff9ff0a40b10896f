// The one check of a server's release. A server ignores the fields and headers that it does not know, so a call that relies on
// a condition or a restriction makes this check first. RPC clients and file clients differ only in how they ask.

import { unlessCanceled } from '../base/async/interruptible.js';
import { CairnError } from '../base/errors.js';

const releaseMin = '0.12.0';

/** The running and passed checks. One that has failed is forgotten, because the server may be upgraded meanwhile. */
const checks = new WeakMap<object, Promise<void>>();

/**
 * Throws `unimplemented` with the reason `old_server`. `ask` resolves to the release, or to undefined if the server reports none.
 * All calls on one `connection` share its result, so `signal` ends only this caller's wait.
 */
export function checkRelease(
  connection: object,
  ask: () => Promise<string | undefined>,
  signal: AbortSignal | undefined,
): Promise<void> {
  let check = checks.get(connection);
  if (check === undefined) {
    check = ask().then(refuseEarlier);
    checks.set(connection, check);
    check.catch(() => checks.delete(connection));
  }
  return unlessCanceled(check, signal);
}

function refuseEarlier(release: string | undefined): void {
  if (isAtLeast(release ?? '', releaseMin)) return;
  const found = release ? `runs ${release}` : 'does not report its release';
  const message = `the server ${found}, and may ignore the restrictions of this call: upgrade it to ${releaseMin} or later`;
  throw new CairnError('unimplemented', message, { reason: 'old_server' });
}

/** Compares the major and minor numbers. False if `release` is any other text. */
export function isAtLeast(release: string, min: string): boolean {
  return rankOf(release) >= rankOf(min);
}

function rankOf(release: string): number {
  const [, major, minor] = /^(\d+)\.(\d+)\./.exec(release) ?? [];
  return Number(major) * 2 ** 20 + Number(minor);
}
