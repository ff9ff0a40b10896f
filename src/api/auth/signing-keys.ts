// The token signing keys in the metadata: the current one, and earlier ones that stay valid for an overlap period. A
// key that may have leaked is rotated without overlap. That deletes the records of all logins and tokens, so that even
// servers that have not yet seen the new key reject them.

import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import type { Random } from '../../base/random.js';
import { absent, prefixRange, textKey, unchanged } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import { decodeRecord, encodeRecord, signingKeyKey, signingKeyRecord } from './account-records.js';

/** How long retired signing keys may stay valid, and how many are kept. */
export const signingKeyOverlapSecondsMax = 90 * 24 * 3600;
export const signingKeysEarlierCountMax = 4;

export interface SigningKeys {
  readonly current: Uint8Array;
  /** Newest first. `until` is in milliseconds since the Unix epoch. */
  readonly earlier: readonly { readonly key: Uint8Array; readonly until: number }[];
}

export interface SigningKeysDeps {
  readonly kv: KvStore;
  readonly clock: Pick<Clock, 'now'>;
  readonly random: Random;
}

/** Creates the first key if there is none. */
export async function openSigningKeys({ kv, random }: Pick<SigningKeysDeps, 'kv' | 'random'>): Promise<SigningKeys> {
  const stored = await kv.get(signingKeyKey);
  if (stored !== undefined) return decodeSigningKeys(stored.value);
  const value = encodeRecord(signingKeyRecord, { version: 1, key: newKey(random) });
  await kv.txn({ compares: [absent(signingKeyKey)], success: [{ kind: 'put', key: signingKeyKey, value }] });
  // Read again, since another node may have won the race.
  return openSigningKeys({ kv, random });
}

function decodeSigningKeys(value: Uint8Array): SigningKeys {
  const { key, earlier = [] } = decodeRecord(signingKeyRecord, value);
  return {
    current: Buffer.from(key, 'base64'),
    earlier: earlier.map(({ key, until }) => ({ key: Buffer.from(key, 'base64'), until })),
  };
}

/**
 * Switches to a new key. The previous one stays valid for `overlapSeconds`; 0 revokes all logins and tokens. Throws
 * `invalid_argument` for an invalid overlap, `no_space` if too many keys are valid, and `conflict` on a concurrent
 * rotation.
 */
export async function rotateSigningKey(deps: SigningKeysDeps, overlapSeconds: number): Promise<void> {
  const { kv, clock, random } = deps;
  if (overlapSeconds < 0 || overlapSeconds > signingKeyOverlapSecondsMax) {
    throw new CairnError('invalid_argument', `invalid overlap: ${overlapSeconds} seconds`);
  }
  const stored = await kv.get(signingKeyKey);
  if (stored === undefined) throw new CairnError('conflict', 'the signing key was deleted');
  const { key: current, earlier = [] } = decodeRecord(signingKeyRecord, stored.value);
  const now = clock.now();
  const until = now + overlapSeconds * 1000;
  const kept = [{ key: current, until }, ...earlier].filter((each) => each.until > now);
  if (kept.length > signingKeysEarlierCountMax) {
    throw new CairnError(
      'no_space',
      `${kept.length - 1} earlier keys are still valid: rotate without an overlap, or wait`,
    );
  }
  const record = { version: 1 as const, key: newKey(random), ...(overlapSeconds > 0 && { earlier: kept }) };
  const { succeeded, revision } = await kv.txn({
    compares: [unchanged(signingKeyKey, stored)],
    success: [{ kind: 'put', key: signingKeyKey, value: encodeRecord(signingKeyRecord, record) }],
  });
  if (!succeeded) throw new CairnError('conflict', 'the signing key was rotated concurrently');
  if (overlapSeconds === 0) for (const prefix of ['auth/login/', 'auth/token/']) await endBefore(kv, prefix, revision);
}

/** Deletes the records under a prefix that were last written before a revision. */
async function endBefore(kv: KvStore, prefix: string, revision: number): Promise<void> {
  for (let after: Uint8Array | undefined; ;) {
    const { items, more } = await kv.range(prefixRange(textKey(prefix)), {
      after,
      limit: metadataLimits.kvOperationsCountMax,
    });
    const success = items
      .filter((item) => item.revision < revision)
      .map(({ key }) => ({ kind: 'delete', range: { start: key } }) as const);
    if (success.length > 0) await kv.txn({ success });
    after = items.at(-1)?.key;
    if (!more || after === undefined) return;
  }
}

function newKey(random: Random): string {
  return Buffer.from(random.bytes(32)).toString('base64');
}
