// Opens the object store that an address names.

import type { ObjectStore } from './object-store.js';
import { RenewedKeys } from './s3/access-keys.js';
import type { AttemptDeps } from './s3/attempts.js';
import { readAwsSettings, type Surroundings } from './s3/aws-settings.js';
import { bucketAddress } from './s3/bucket-address.js';
import { findKeys } from './s3/find-keys.js';
import { S3ObjectStore } from './s3/s3-object-store.js';

export interface ObjectStoreDeps extends AttemptDeps, Surroundings {}

/**
 * `s3://BUCKET/FOLDER`, as `bucketAddress` reads it. Fails with `invalid_argument` when the address is none, or keys are missing.
 * Asks the bucket nothing.
 */
export async function openObjectStore(url: string, deps: ObjectStoreDeps): Promise<ObjectStore> {
  const address = bucketAddress(url, await readAwsSettings(deps));
  const keys = new RenewedKeys(() => findKeys(address, deps), deps.clock);
  await keys.current();
  return new S3ObjectStore({ address, keys, clock: deps.clock, random: deps.random });
}
