// Locale-aware formatting of numbers, sizes and times.

import { parseTime, systemClock } from '../../base/clock.js';

const units = ['B', 'KiB', 'MiB', 'GiB', 'TiB', 'PiB'] as const;
const dayMilliseconds = 24 * 3600 * 1000;

const formatters = new Map<string, unknown>();

/** Constructing a formatter takes far longer than using it, which shows when a long list scrolls. */
function cached<Options, T>(
  Kind: new (language: string, options: Options) => T,
  language: string,
  options: NoInfer<Options>,
): T {
  const key = JSON.stringify([Kind.name, language, options]);
  if (!formatters.has(key)) formatters.set(key, new Kind(language, options));
  return formatters.get(key) as T;
}

/** `17 B`, `1.5 MiB`. */
export function formatBytes(bytes: number, language: string): string {
  let unit = 0;
  let value = bytes;
  while (value >= 999.5 && unit < units.length - 1) {
    value /= 1024;
    unit += 1;
  }
  const digits = unit === 0 || value >= 99.95 ? 0 : 1;
  return `${formatNumber(value, language, digits)} ${units[unit]}`;
}

export function formatNumber(value: number, language: string, digits = 0): string {
  return cached(Intl.NumberFormat, language, { maximumFractionDigits: digits }).format(value);
}

/** `87.5%`. Rounds down, so that only all is 100%. */
export function formatPercent(fraction: number, language: string): string {
  return `${formatNumber(Math.floor(1000 * fraction + 1e-9) / 10, language, 1)}%`;
}

/** `10 min`, `1.5 days`. */
export function formatDuration(seconds: number, language: string): string {
  const sizes = Object.entries({ day: 86_400, hour: 3600, minute: 60 });
  const [unit, size] = sizes.find(([, each]) => seconds >= each) ?? ['second', 1];
  return new Intl.NumberFormat(language, { style: 'unit', unit, maximumFractionDigits: 1 }).format(seconds / size);
}

/** `Mon 10:12:30`. */
export function formatSecond(time: number, language: string): string {
  const fields = { weekday: 'short', hour: '2-digit', minute: '2-digit', second: '2-digit' } as const;
  return new Intl.DateTimeFormat(language, fields).format(time);
}

/** `10:12`. */
export function formatClock(time: number, language: string): string {
  return cached(Intl.DateTimeFormat, language, { hour: '2-digit', minute: '2-digit' }).format(time);
}

/** `today`, `yesterday`, or a date, in the local time zone. */
export function formatDay(time: number, language: string, now: number = systemClock.now()): string {
  const days = daysBetween(time, now);
  if (days === 0 || days === 1)
    return cached(Intl.RelativeTimeFormat, language, { numeric: 'auto' }).format(-days, 'day');
  const isThisYear = yearOf(time) === yearOf(now);
  const date = { weekday: 'short', day: 'numeric', month: 'short' } as const;
  return cached(Intl.DateTimeFormat, language, isThisYear ? date : { dateStyle: 'medium' }).format(time);
}

/** `yesterday, 10:12`. */
export function formatTime(time: number, language: string, now?: number): string {
  const between = language.startsWith('zh') ? ' ' : ', ';
  return `${formatDay(time, language, now)}${between}${formatClock(time, language)}`;
}

/** The full date and time, with the time zone. */
export function formatExactly(time: number, language: string): string {
  return cached(Intl.DateTimeFormat, language, { dateStyle: 'full', timeStyle: 'long' }).format(time);
}

function yearOf(time: number): string {
  return cached(Intl.DateTimeFormat, 'en', { year: 'numeric' }).format(time);
}

/** Counts the local midnights between two times. */
function daysBetween(earlier: number, later: number): number {
  return Math.round((noonOf(later) - noonOf(earlier)) / dayMilliseconds);
}

/** Returns noon UTC of the local date, so that daylight saving time does not affect the distance between days. */
function noonOf(time: number): number {
  const format = cached(Intl.DateTimeFormat, 'en', { year: 'numeric', month: '2-digit', day: '2-digit' });
  const { year, month, day } = Object.fromEntries(format.formatToParts(time).map(({ type, value }) => [type, value]));
  return parseTime(`${year}-${month}-${day}T12:00:00Z`);
}
