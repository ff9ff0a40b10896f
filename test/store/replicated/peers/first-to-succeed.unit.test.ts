import { expect, it } from 'vitest';
import { CairnError, type ErrorCode } from '../../../../src/base/errors.js';
import { firstToSucceed } from '../../../../src/store/replicated/peers/first-to-succeed.js';

it.each<{ codes: ErrorCode[]; want: ErrorCode }>([
  { codes: ['not_found', 'unavailable', 'not_found'], want: 'unavailable' },
  { codes: ['corrupt', 'unavailable'], want: 'corrupt' },
  { codes: ['not_found', 'not_found'], want: 'not_found' },
])('reports $codes as $want', async ({ codes, want }) => {
  const attempts = codes.map((code) => () => Promise.reject(new CairnError(code, '')));
  await expect(firstToSucceed(attempts)).rejects.toMatchObject({ code: want });
});
