import { expect, it } from 'vitest';
import type { ErrorCode, ErrorReason } from '../../../src/base/errors.js';
import { remoteError } from '../../../src/client/transport/remote-error.js';

it.each<[ErrorCode, string, string | undefined, ErrorReason | undefined]>([
  ['corrupt', 'any text', 'content_lost', 'content_lost'],
  ['unavailable', 'the upstream is away: refused', 'of_a_later_release', undefined],
  ['unavailable', 'the upstream is away: refused', undefined, 'upstream_away'],
  ['unavailable', 'cannot resolve upstream.example', undefined, undefined],
])('%s "%s", sent with the reason %s, has the reason %s', (code, message, named, want) => {
  expect(remoteError(code, message, named).reason).toBe(want);
});
