// A worker's store on a bucket, in this thread but behind a real thread channel.

import { onTestFinished } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { systemRandom } from '../../../src/base/random.js';
import { openWorkerStore } from '../../../src/server/backend/open-worker-store.js';
import { bucketService } from '../../../src/server/threads/bucket-proxy.js';
import { Channel } from '../../../src/server/threads/channel.js';
import { storeService } from '../../../src/server/threads/store-proxy.js';
import type { MainThreadChannel } from '../../../src/server/threads/worker-services.js';
import type { BucketShare } from '../../../src/store/bucket/workers/share-bucket.js';
import type { WorkerStore } from '../../../src/store/cas/worker-store.js';

/** `onEnd` receives the function that closes the store and the channel. */
export async function bucketWorker(
  share: BucketShare,
  onEnd: (end: () => Promise<void>) => void = onTestFinished,
): Promise<WorkerStore> {
  const { port1, port2 } = new MessageChannel();
  const main: MainThreadChannel = new Channel(port1);
  main.expose('store', storeService(share.mainThread));
  main.expose('bucket', bucketService(share.bucket));
  const store = (await openWorkerStore(share.deps, { clock: systemClock, random: systemRandom }))(new Channel(port2));
  onEnd(() => store.close().then(() => port1.close()));
  return store;
}
