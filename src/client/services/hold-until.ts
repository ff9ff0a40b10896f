// Keeps a call open by which a server holds parts.

export interface HoldDeps {
  /** Ends the hold. */
  readonly signal: AbortSignal;
  /** Told if the server ends it, as when it is restarted: from then on it may collect parts. */
  readonly onLost?: (() => void) | undefined;
}

/** Resolves when the server has begun to hold them. It ends when the call does. */
export async function holdUntil(call: AsyncIterable<unknown>, { signal, onLost }: HoldDeps): Promise<void> {
  const signs = call[Symbol.asyncIterator]();
  await signs.next();
  // Whoever takes no messages seems to have gone.
  const goOn = async () => {
    while (!(await signs.next()).done);
  };
  const ended = () => {
    if (!signal.aborted) onLost?.();
  };
  goOn().then(ended, ended);
}
