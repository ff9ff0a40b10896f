import { describe, expect, it } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { codeOfCall, codeOfHttpStatus, codeOfStatus, toCairnError } from '../../../src/client/transport/error-codes.js';

describe('the code of a call', () => {
  it.each([
    { name: 'damage', status: 15, named: undefined, want: 'corrupt' },
    { name: 'a full server', status: 8, named: undefined, want: 'no_space' },
    { name: 'an oversized request', status: 8, named: 'too_large', want: 'too_large' },
    { name: 'an unknown code', status: 8, named: 'too_odd', want: 'no_space' },
  ])('$name: $want', ({ status, named, want }) => {
    expect(codeOfCall(status, named)).toBe(want);
  });

  it('exists for every status number', () => {
    for (let status = 1; status <= 16; status++) expect(codeOfStatus(status)).toBeTruthy();
    expect(codeOfStatus(99)).toBe('internal');
  });

  it('follows the HTTP status if a proxy responded', () => {
    expect([401, 403, 404, 502].map(codeOfHttpStatus)).toEqual([
      'unauthenticated',
      'permission_denied',
      'unimplemented',
      'unavailable',
    ]);
  });
});

it('converts any thrown value to a CairnError, which is canceled if the signal aborted', () => {
  const own = new CairnError('too_large', '');
  expect(toCairnError(own)).toBe(own);
  expect(toCairnError(new TypeError('undefined is no function')).code).toBe('internal');
  expect(toCairnError(own, AbortSignal.abort()).code).toBe('canceled');
});
