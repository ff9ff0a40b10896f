// Clamps call deadlines. For calls without a deadline, some libraries send the largest value that the header can
// express, which overflows Node's timers.

import { limits } from '../../../base/limits.js';

export const deadlineHeaders = ['grpc-timeout', 'connect-timeout-ms'] as const;

/** The maximum, for each unit in which a header can exceed it. */
const countMax: Readonly<Record<string, number>> = {
  H: limits.callMillisecondsMax / 3_600_000,
  M: limits.callMillisecondsMax / 60_000,
  S: limits.callMillisecondsMax / 1000,
};

/** A malformed value is returned unchanged, for the handler to refuse. */
export function boundedDeadline(header: string, value: string | null): string | null {
  if (value === null) return null;
  if (header === 'connect-timeout-ms') {
    return /^\d{1,10}$/.test(value) && Number(value) > limits.callMillisecondsMax
      ? String(limits.callMillisecondsMax)
      : value;
  }
  const [, count, unit] = /^(\d{1,8})([HMS])$/.exec(value) ?? [];
  const isLonger = count !== undefined && Number(count) > countMax[unit!]!;
  return isLonger ? `${Math.floor(countMax.S!)}S` : value;
}
