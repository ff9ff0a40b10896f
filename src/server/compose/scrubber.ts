// Puts together what looks at old blobs. Those on this machine's disk are read again by themselves, those in a bucket on demand: its
// servers look after what they keep, and whoever reads it pays.

import type { BackgroundTime } from '../../base/async/background-time.js';
import type { BlobStore } from '../../base/blob-store.js';
import type { Clock } from '../../base/clock.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { BucketStore } from '../../store/bucket/bucket-store.js';
import { LocalStore } from '../../store/cas/local-store.js';
import { Scrubber } from '../../store/cas/scrub/scrubber.js';
import { scrubFile } from '../../store/cas/scrub-record.js';
import type { ServerConfig } from '../config/config.js';
import type { createLogger } from '../config/logger.js';

export interface ScrubComposition {
  readonly scrubber: Pick<Scrubber, 'state' | 'checkedSince' | 'scrubNow' | 'start' | 'close'>;
  /** The same store as the one that is scrubbed. */
  readonly damaged: Pick<LocalStore, 'listDamaged' | 'open'>;
}

export async function composeScrubber(deps: {
  readonly config: Pick<ServerConfig, 'data'>;
  readonly logger: ReturnType<typeof createLogger>;
  readonly clock: Clock;
  readonly background: BackgroundTime;
  readonly store: BlobStore;
}): Promise<ScrubComposition | undefined> {
  const { config, logger, clock, background, store } = deps;
  if (store instanceof BucketStore) return { scrubber: onDemand(store), damaged: store };
  if (!(store instanceof LocalStore)) return undefined;
  const scrubber = await Scrubber.open({
    store,
    checkKeyRecords: (firstByte) => store.keyRecords.check(firstByte),
    clock,
    background,
    place: scrubFile(nodeFileSystem, config.data),
    report: (level, message, details) => logger[level](details, message),
  });
  return { scrubber, damaged: store };
}

function onDemand(store: BucketStore): ScrubComposition['scrubber'] {
  let unreadable = 0;
  return {
    get state() {
      const { checkedSince } = store;
      return { checkedSince, checkedPart: checkedSince > 0 ? 1 : 0, damaged: store.damagedCount, unreadable };
    },
    checkedSince: () => store.checkedSince || undefined,
    async scrubNow(options = {}) {
      const scrubbed = await store.scrub(options);
      unreadable = scrubbed.unreadable;
      return scrubbed;
    },
    start() {},
    async close() {},
  };
}
