// Parses and formats duration arguments such as 90d or 30m.

import { InvalidArgumentError } from 'commander';

const secondsOf = { s: 1, m: 60, h: 3600, d: 24 * 3600 } as const;

interface DurationRange {
  /** The unit of the bounds and of the result, which is a whole number. */
  readonly unit: 'ms' | 's';
  readonly min: number;
  readonly max?: number;
}

/** The parser throws `InvalidArgumentError`. Zero needs no unit. */
export function durationParser({ unit, min, max = Number.POSITIVE_INFINITY }: DurationRange): (text: string) => number {
  const examples = unit === 'ms' ? '500ms or 2s' : '90d, 12h, 30m or 60s';
  const limit = Number.isFinite(max) ? `, up to ${max}${unit}` : '';
  return (text) => {
    const [, count, given = 's'] = /^(\d{1,9})(ms|[smhd])$/.exec(text) ?? /^(0+)$/.exec(text) ?? [];
    const milliseconds = Number(count) * (given === 'ms' ? 1 : 1000 * secondsOf[given as keyof typeof secondsOf]);
    const value = unit === 'ms' ? milliseconds : milliseconds / 1000;
    if (Number.isInteger(value) && value >= min && value <= max) return value;
    throw new InvalidArgumentError(`expected a duration such as ${examples}${limit}`);
  };
}

/** Both return seconds. */
export const parseDuration = durationParser({ unit: 's', min: 1 });
export const parseDurationOrZero = durationParser({ unit: 's', min: 0 });

/** The inverse of `parseDuration`, in the largest unit that fits exactly. */
export function formatDuration(seconds: number): string {
  const [unit, size] = Object.entries(secondsOf).findLast(([, each]) => seconds % each === 0)!;
  return `${seconds / size}${unit}`;
}
