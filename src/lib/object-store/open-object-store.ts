// Opens an object store by its URL.

import type { ObjectStore } from './object-store.js';
import { RenewedKeys } from './s3/access-keys.js';
import type { AttemptDeps } from './s3/attempts.js';
import { readAwsSettings, type Surroundings } from './s3/aws-settings.js';
import { bucketAddress } from './s3/bucket-address.js';
import { findKeys } from './s3/find-keys.js';
import { S3ObjectStore } from './s3/s3-object-store.js';

export interface ObjectStoreDeps extends AttemptDeps, Surroundings {}

/**
 * Takes `s3://BUCKET/FOLDER`; see `bucketAddress`. Fails with `invalid_argument` if the URL is invalid or there are no
 * credentials. Sends no request to the bucket.
 */
export async function openObjectStore(url: string, deps: ObjectStoreDeps): Promise<ObjectStore> {
  const address = bucketAddress(url, await readAwsSettings(deps));
  const keys = new RenewedKeys(() => findKeys(address, deps), deps.clock);
  await keys.current();
  return new S3ObjectStore({ address, keys, clock: deps.clock, random: deps.random });
}
