// Lets a command work on a bucket as one of its servers, beside the others.

import { systemClock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { systemRandom } from '../../base/random.js';
import { noUse } from '../../store/bucket/delete/blob-use.js';
import type { ServerConfig } from '../config/config.js';
import { createLogger } from '../config/logger.js';
import { type OpenBucketDeps, type OpenedBucket, openBucket } from '../open/open-bucket.js';

/** `failed_precondition` while a server uses the same data directory. */
export async function withBucket<T>(
  config: ServerConfig,
  options: Pick<OpenBucketDeps, 'takesBucket'>,
  work: (opened: OpenedBucket) => Promise<T>,
): Promise<T> {
  const { bucket } = config;
  if (bucket === undefined) throw new CairnError('invalid_argument', 'say which object store it is: --store');
  const opened = await openBucket({
    ...{ config, bucket, logger: createLogger(config.logLevel), clock: systemClock, random: systemRandom },
    // Nobody relies on this process.
    ...{ findHeld: async () => [], use: noUse, isGuest: true, setReadOnly() {}, ...options },
  });
  try {
    return await work(opened);
  } finally {
    await opened.metadata.close();
  }
}
