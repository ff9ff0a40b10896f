// Remembers that the upload of a key was refused for its size or for lack of space, in any protocol. It runs only after a failure.

import { CairnError } from '../../base/errors.js';
import { covers } from '../../base/names/namespace.js';
import { type CacheKeyName, nameOfKey, recordKeyOf, storedNameOf } from '../../names/cache-key/cache-key.js';
import { allows } from '../auth/grants.js';
import type { Principal } from '../auth/principal.js';
import { quotaOfName } from '../auth/write-quota.js';
import type { GatewayReading } from './gateway-deps.js';

/** Ignores other failures, and keys that the caller may not write. */
export function recordRefusal(
  { evictedKeys }: Pick<GatewayReading, 'evictedKeys'>,
  principal: Principal,
  key: CacheKeyName,
  failure: unknown,
): void {
  // See `orFinalRefusal`.
  const error = failure instanceof CairnError && failure.code === 'failed_precondition' ? failure.cause : failure;
  if (!(error instanceof CairnError) || (error.code !== 'no_space' && error.code !== 'too_large')) return;
  const name = nameOfKey(key);
  if (!allows(principal, 'cache', name)) return;
  const { subject, limit } = error;
  const recordKey = recordKeyOf(storedNameOf(key));
  if (subject?.kind !== 'namespace') {
    evictedKeys.refused.add(recordKey, { kind: limit, quotaLength: 0 });
    return;
  }
  // An output without a key is measured against the largest quota of its caller, which may be that of another namespace.
  const quota = covers(subject.id, name) ? subject.id : quotaOfName(principal, name)?.namespace;
  evictedKeys.refused.add(recordKey, { kind: 'quota', quotaLength: quota?.length ?? 0 });
}
