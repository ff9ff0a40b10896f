// Lists a server's damaged blobs. Ordinary listings omit them, so backup and move would mistake them for deleted.

import { allDone } from '../../base/async/all-done.js';
import type { BlobHash, Digest } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { taskLimits } from '../../base/limits/task.js';
import type { CairnClient } from '../../client/cairn-client.js';
import { inRunsOf } from '../../client/transport/wire.js';

/**
 * A node knows only the damage on its own disk, so in a cluster each of `unlisted` (blobs absent from the listing) is
 * also checked individually. May yield duplicates, and blobs that are intact on another node.
 */
export async function* damagedAt(
  client: CairnClient,
  signal: AbortSignal,
  unlisted: readonly Digest[] = [],
): AsyncGenerator<Digest> {
  for await (const { digest } of (await client.scrub()).damaged({ signal })) yield digest;
  if (unlisted.length === 0 || (await (await client.cluster()).nodes({}, signal)).length < 2) return;
  for (const run of inRunsOf(unlisted, taskLimits.backupLookupsCountMax)) {
    const results = await allDone(run.map(({ hash }) => isRecordedAt(client, hash, signal)));
    yield* run.filter((_, index) => results[index]);
  }
}

/** Whether the server has the blob, damaged or not. */
export async function isRecordedAt(client: CairnClient, hash: BlobHash, signal: AbortSignal): Promise<boolean> {
  try {
    return (await (await client.retention()).explain(hash, { signal })).present;
  } catch (error) {
    if (errorCode(error) !== 'corrupt') throw error;
    return true;
  }
}
