// The backend of a tier: the upstream's blobs and key records, with copies in the local store. The evictor and the
// scrubber work on the copies alone.

import { errorCode } from '../../base/errors.js';
import { forwardKeyRecords } from '../../base/store/key-record-store.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { TemporaryFiles } from '../../store/cas/files/temporary-files.js';
import type { LocalStore } from '../../store/cas/local-store.js';
import { UnconfirmedCounter } from '../../tier/key-copies.js';
import { tierStores } from '../../tier/tier-stores.js';
import type { Upstream } from '../../tier/upstream.js';
import { upstreamCheck } from '../health/upstream-check.js';
import type { Backend, BackendDeps } from './backend.js';
import { localBackend } from './local-backend.js';

export function tierBackend(deps: BackendDeps, store: LocalStore, upstream: Upstream): Backend {
  const { config, clock, random, logger } = deps;
  const local = localBackend(deps, store);
  const { blobs, keyRecords, refusals, counts, forwardedCalls } = tierStores({
    upstream,
    clock,
    local: store,
    bytesMax: config.cache!.bytesMax,
    temporary: new TemporaryFiles(nodeFileSystem, random, config.data),
    // The health checks report a lack of space.
    onLocalFailure: (err) => logger[errorCode(err) === 'no_space' ? 'debug' : 'warn']({ err }, 'a local copy failed'),
  });
  // The upstream decides whether a blob may be deleted, and a local key must not keep a copy from being evicted.
  const referenced = { find: async () => [] };
  const unconfirmed = new UnconfirmedCounter(store.keyRecords, clock);
  return {
    ...local,
    blobs,
    disk: undefined,
    soleStore: undefined,
    hasOnlyCopies: true,
    hasCheapReads: false,
    shareable: undefined,
    savings: undefined,
    keyRecords: {
      ...local.keyRecords,
      ...forwardKeyRecords(() => keyRecords),
      referenced,
      referencedAnywhere: referenced,
    },
    upstreamLfsAccess: keyRecords,
    forwardedCalls,
    healthChecks: [...local.healthChecks, upstreamCheck(upstream, refusals)],
    metrics: {
      ...local.metrics,
      upstream: () => ({
        ...counts,
        isConnected: upstream.failure === undefined,
        mayWrite: upstream.contact.info.operations.includes('write'),
        unconfirmedKeys: () => unconfirmed.count(keyRecords.removedAt),
      }),
    },
    label: () => 'tier',
  };
}
