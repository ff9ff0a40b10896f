// Keeps open the streaming call that represents a hold (a temporary GC pin).

export interface HoldDeps {
  /** Ends the hold. */
  readonly signal: AbortSignal;
  /** Called if the server ends the hold, for example by restarting. The blobs can then be garbage-collected. */
  readonly onLost?: (() => void) | undefined;
}

/** Resolves when the hold is in effect. The hold lasts as long as the call. */
export async function holdUntil(call: AsyncIterable<unknown>, { signal, onLost }: HoldDeps): Promise<void> {
  const keepalives = call[Symbol.asyncIterator]();
  await keepalives.next();
  // Keep reading the keepalives, or the server treats this client as gone.
  const drain = async () => {
    while (!(await keepalives.next()).done);
  };
  const ended = () => {
    if (!signal.aborted) onLost?.();
  };
  drain().then(ended, ended);
}
