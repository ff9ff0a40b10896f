// All code takes the time from this interface, so that tests and simulations can control it.

export interface Clock {
  /** Milliseconds since the Unix epoch. May jump. For display, and for expiry times that machines share. */
  now(): number;
  /** Monotonic milliseconds from an arbitrary origin. Use it to measure durations. */
  monotonic(): number;
  /**
   * Calls back once after the given time. Returns a function that cancels the call. The timer keeps the process alive only with
   * `keepsAlive`: timeouts and periodic upkeep must not, but a timer that a caller waits for must.
   */
  after(milliseconds: number, callback: () => void, keepsAlive?: boolean): () => void;
  /** Only in a server's main thread. Use `agreedTime`. */
  agreed?(): AgreedTime;
}

/** In milliseconds since the Unix epoch. The two differ only while the clocks of the nodes have no majority. */
export interface AgreedTime {
  /** For a date that is stored, and from which something will expire. */
  readonly now: number;
  /** For the decision that something has expired. 0 if no clock can be trusted. */
  readonly earliest: number;
}

export function withAgreedTime(clock: Clock, agreed: () => AgreedTime): Clock {
  return { now: () => clock.now(), monotonic: () => clock.monotonic(), after: clock.after.bind(clock), agreed };
}

/** The time of the deployment, which a wrong clock on one node does not affect. */
export function agreedTime(clock: Pick<Clock, 'now' | 'agreed'>): AgreedTime {
  if (clock.agreed !== undefined) return clock.agreed();
  const now = clock.now();
  return { now, earliest: now };
}

export const systemClock: Clock = {
  now: () => Date.now(),
  monotonic: () => performance.now(),
  after(milliseconds, callback, keepsAlive = false) {
    // Node prints a warning for a time that has already passed.
    const timer = setTimeout(callback, Math.max(0, milliseconds));
    // In browsers the timer is a number.
    if (!keepsAlive && typeof timer === 'object') timer.unref();
    return () => clearTimeout(timer);
  },
};

/** The start of Unix time, for formats that need a date where none is known. Must not be modified. */
export const epoch: Date = new Date(0);

/** Milliseconds since the Unix epoch of a date in any of the usual spellings; NaN if the text is not a date. */
export function parseTime(text: string): number {
  return Date.parse(text);
}

/** Converts milliseconds since the Unix epoch to a `Date`. */
export function dateAt(milliseconds: number): Date {
  return new Date(milliseconds);
}

/** A listing has many times of one day, and `toISOString` is slow. */
let written = { day: Number.NaN, text: '' };
const daySeconds = 86_400;
const twoDigits = (value: number) => `${value < 10 ? '0' : ''}${Math.floor(value)}`;

/** Formats a time as RFC 3339, to the second: `2026-01-05T10:00:00Z`. */
export function formatTime(milliseconds: number): string {
  const day = Math.floor(milliseconds / 1000 / daySeconds);
  if (day !== written.day) written = { day, text: new Date(milliseconds).toISOString().split('T')[0]! };
  const second = Math.floor(milliseconds / 1000) - day * daySeconds;
  return `${written.text}T${twoDigits(second / 3600)}:${twoDigits((second / 60) % 60)}:${twoDigits(second % 60)}Z`;
}

let httpDate = { second: Number.NaN, text: '' };

/** Formats a time for HTTP's `Date` header, at most once a second: `Mon, 05 Jan 2026 10:00:00 GMT`. */
export function formatHttpDate(milliseconds: number): string {
  const second = Math.floor(milliseconds / 1000);
  if (second !== httpDate.second) httpDate = { second, text: new Date(milliseconds).toUTCString() };
  return httpDate.text;
}

/** Runs the callback in the next event loop turn. Browsers have no `setImmediate`. */
export const nextTurn: (callback: () => void) => void =
  typeof setImmediate === 'function' ? setImmediate : (callback) => setTimeout(callback, 0);

/**
 * Resolves when the given clock has advanced that far, or when the signal aborts. It keeps the process alive meanwhile, so a
 * background loop must pass a signal that aborts when its owner closes.
 */
export function sleep(clock: Pick<Clock, 'after'>, milliseconds: number, signal?: AbortSignal): Promise<void> {
  return new Promise((resolve) => {
    const wake = () => {
      cancel();
      signal?.removeEventListener('abort', wake);
      resolve();
    };
    const cancel = clock.after(milliseconds, wake, true);
    signal?.addEventListener('abort', wake);
    if (signal?.aborted) wake();
  });
}
