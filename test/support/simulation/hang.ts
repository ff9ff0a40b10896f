// Fails a hung round of a random test. The test may run for hours, so its overall timeout would come too late.

const timeoutMilliseconds = 60_000;

/** Returns the result of `work`, or fails if it takes longer than a minute. */
export async function withinAMinute<T>(work: Promise<T>, what: () => string): Promise<T> {
  let timer: NodeJS.Timeout | undefined;
  const tooLate = new Promise<never>((_, reject) => {
    timer = setTimeout(() => reject(new Error(`timed out after a minute: ${what()}`)), timeoutMilliseconds);
  });
  try {
    return await Promise.race([work, tooLate]);
  } finally {
    clearTimeout(timer);
  }
}
