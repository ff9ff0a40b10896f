import { Code } from '@connectrpc/connect';
import { expect, it } from 'vitest';
import { itemFailure } from '../../../../src/api/rpc/blobs/item-status.js';
import { CairnError } from '../../../../src/base/errors.js';
import { callLimits } from '../../../../src/base/limits/call.js';

const context = {
  logger: { error() {}, warn() {} },
  callId: '1',
  method: 'BatchWrite',
  outOfRange: Code.OutOfRange,
} as const;

it('truncates a long message between two words, and marks the cut', () => {
  const { message } = itemFailure(new CairnError('conflict', 'partition '.repeat(50)), context);
  expect(message).toMatch(/^(partition )+partition…$/);
  expect(message.length).toBeLessThanOrEqual(callLimits.itemMessageCharactersMax);
});
