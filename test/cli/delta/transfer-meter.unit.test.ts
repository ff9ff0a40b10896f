import { expect, it } from 'vitest';
import { mib } from '../../../src/base/units.js';
import { TransferMeter } from '../../../src/cli/delta/transfer-meter.js';

it.each([
  { name: 'a terminal', stream: { isTTY: true }, want: '10.0 MiB: 1.0 MiB sent, 9.0 MiB of traffic saved' },
  { name: 'a pipe, in the released form', stream: {}, want: '10.0 MiB: 1.0 MiB sent, 9.0 MiB saved' },
])('describes the savings for $name', ({ stream, want }) => {
  let sentBytes = 5;
  const meter = new TransferMeter({ traffic: () => ({ sentBytes, receivedBytes: 0 }) }, 'sent', stream);
  sentBytes += mib;
  expect(meter.describe(10 * mib)).toBe(want);
});
