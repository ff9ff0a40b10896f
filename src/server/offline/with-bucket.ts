// Opens a bucket for an offline command, as a guest beside the running servers.

import { systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { systemRandom } from '../../base/random.js';
import { noUse } from '../../store/bucket/delete/blob-use.js';
import { type OpenBucketDeps, type OpenedBucket, openBucket } from '../backend/open-bucket.js';
import type { ServerConfig } from '../config/config.js';
import { createLogger } from '../config/logger.js';

/** Throws `failed_precondition` if a server uses the same data directory. */
export async function withBucket<T>(
  config: ServerConfig,
  options: Pick<OpenBucketDeps, 'adoptsBucket'>,
  work: (opened: OpenedBucket) => Promise<T>,
): Promise<T> {
  const { bucket } = config;
  if (bucket === undefined) throw new CairnError('invalid_argument', '--store is required');
  const opened = await openBucket({
    config,
    bucket,
    logger: createLogger(config.logLevel),
    clock: systemClock,
    random: systemRandom,
    // A guest has no clients, and so no holds or leases.
    findHeld: async () => [],
    use: noUse,
    isGuest: true,
    setReadOnly() {},
    ...options,
  });
  try {
    return await work(opened);
  } finally {
    await opened.metadata.close();
  }
}
