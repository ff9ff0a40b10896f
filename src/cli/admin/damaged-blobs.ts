// Finds the blobs that a server has found damaged. Its lists leave them out, so a copy would take them for deleted.

import { allDone } from '../../base/async/all-done.js';
import type { Digest } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { CairnClient } from '../../client/cairn-client.js';
import { inRunsOf } from '../../client/transport/wire.js';

/**
 * A node knows only the damage on its own disk. So in a cluster it is also asked about each of `unlisted`, which are blobs that its list
 * lacks. A blob may be yielded twice, and one that another node has whole may be yielded.
 */
export async function* damagedAt(
  client: CairnClient,
  signal: AbortSignal,
  unlisted: readonly Digest[] = [],
): AsyncGenerator<Digest> {
  try {
    for await (const { digest } of (await client.scrub()).damaged({ signal })) yield digest;
  } catch (error) {
    // Such a server records no damage.
    if (errorCode(error) !== 'unimplemented') throw error;
  }
  if (unlisted.length === 0 || (await (await client.cluster()).nodes({}, signal)).length < 2) return;
  const retention = await client.retention();
  const isDamaged = async ({ hash }: Digest) => {
    try {
      return (await retention.explain(hash, { signal })).present;
    } catch (error) {
      if (errorCode(error) !== 'corrupt') throw error;
      return true;
    }
  };
  for (const run of inRunsOf(unlisted, limits.backupLookupsCountMax)) {
    const results = await allDone(run.map(isDamaged));
    yield* run.filter((_, index) => results[index]);
  }
}
