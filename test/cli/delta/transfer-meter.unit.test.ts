import { expect, it } from 'vitest';
import { mib } from '../../../src/base/units.js';
import { TransferMeter } from '../../../src/cli/delta/transfer-meter.js';

it('describes the savings', () => {
  let sentBytes = 5;
  const meter = new TransferMeter({ traffic: () => ({ sentBytes, receivedBytes: 0 }) }, 'sent');
  sentBytes += mib;
  expect(meter.describe(10 * mib)).toBe('10.0 MiB: 1.0 MiB sent, 9.0 MiB of traffic saved');
});
