// Aborts the session of an upload that its caller cancels, or that cannot succeed. Otherwise its bytes would count against a quota
// until it expires.

import { throwIfCanceled, unlessCanceled } from '../../base/async/interruptible.js';
import { ChangedBlobError } from '../../base/blob-reader.js';
import { systemClock } from '../../base/clock.js';
import { errorCode } from '../../base/errors.js';
import { isClosedError } from '../pending-calls.js';
import type { UploadSession } from './upload-session.js';

/** How long a canceled upload waits for the server to abort its session. */
const discardMillisecondsMax = 2000;

export interface CancelOptions {
  readonly signal?: AbortSignal | undefined;
  /**
   * Keeps the received bytes after `signal` has aborted, so that a later call can continue. They count against quotas for a day.
   * Off by default in `upload` and `uploadToLink`, and on in the other methods.
   */
  readonly keepOnCancel?: boolean | undefined;
}

/** Makes a session that of the upload. The signal of `open` outlasts the caller's, so that the ID of a new session still arrives. */
export type OwnSession = <Session extends UploadSession>(
  open: (signal: AbortSignal | undefined) => Promise<Session>,
) => Promise<Session>;

export async function discardOnCancel<T>(
  { signal, keepOnCancel }: CancelOptions,
  upload: (own: OwnSession) => Promise<T>,
): Promise<T> {
  const overdue = new AbortController();
  let owned: Promise<UploadSession> | undefined;
  try {
    return await upload((open) => {
      throwIfCanceled(signal);
      const opening = open(keepOnCancel ? signal : overdue.signal).then((session) => session.claim());
      owned = opening;
      return unlessCanceled(opening, signal);
    });
  } catch (error) {
    const isDiscarded = signal?.aborted
      ? !keepOnCancel && !isClosedError(signal.reason)
      : error instanceof ChangedBlobError ||
        ['too_large', 'already_exists', 'digest_mismatch'].includes(errorCode(error));
    if (!isDiscarded) throw error;
    const stop = systemClock.after(discardMillisecondsMax, () => overdue.abort());
    // If that fails, the session expires.
    await owned?.then((session) => session.abort(overdue.signal)).catch(() => {});
    stop();
    throw error;
  }
}
