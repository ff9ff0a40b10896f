// Clamps call deadlines. For calls without a deadline, some libraries send the largest value that the header can
// express, which overflows Node's timers.

import { protocolLimits } from '../../../base/limits/protocol.js';

export const deadlineHeaders = ['grpc-timeout', 'connect-timeout-ms'] as const;

/** The maximum, for each unit in which a header can exceed it. */
const countMax: Readonly<Record<string, number>> = {
  H: protocolLimits.callMillisecondsMax / 3_600_000,
  M: protocolLimits.callMillisecondsMax / 60_000,
  S: protocolLimits.callMillisecondsMax / 1000,
};

/** A malformed value is returned unchanged, for the handler to refuse. */
export function boundedDeadline(header: string, value: string | null): string | null {
  if (value === null) return null;
  if (header === 'connect-timeout-ms') {
    return /^\d{1,10}$/.test(value) && Number(value) > protocolLimits.callMillisecondsMax
      ? String(protocolLimits.callMillisecondsMax)
      : value;
  }
  const [, count, unit] = /^(\d{1,8})([HMS])$/.exec(value) ?? [];
  const isLonger = count !== undefined && Number(count) > countMax[unit!]!;
  return isLonger ? `${Math.floor(countMax.S!)}S` : value;
}
