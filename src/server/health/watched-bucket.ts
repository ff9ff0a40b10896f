// An `ObjectStore` decorator that records which kinds of request have failed, and the health check that reports them. A
// server that is not ready gets no traffic, so the check probes the bucket to detect its recovery.

import { SingleFlight } from '../../base/async/single-flight.js';
import { type Clock, sleep } from '../../base/clock.js';
import { type CairnError, errorCode } from '../../base/errors.js';
import { healthLimits } from '../../base/limits/health.js';
import { type Random, uniqueName } from '../../base/random.js';
import { count } from '../../base/text/quantities.js';
import { mib } from '../../base/units.js';
import type { ObjectStore } from '../../lib/object-store/object-store.js';
import type { BucketStore } from '../../store/bucket/bucket-store.js';
import type { Finding, HealthCheck } from './health-monitor.js';

/** A report probes the bucket after this long without a good write, at the failed write's size up to this. */
export const bucketProbeMilliseconds = 10_000;
const bucketProbeBytesMax = mib;

type Access = 'writes' | 'reads' | 'deletes';

/** The error codes that indicate a problem with the bucket, as opposed to the caller or its data. */
const bucketErrors = new Set(['storage', 'no_space', 'unavailable', 'unimplemented']);

export interface WatchedBucket {
  readonly objects: ObjectStore;
  readonly check: HealthCheck;
}

export function watchBucket(objects: ObjectStore, clock: Clock, random: Random): WatchedBucket {
  const failures = new Map<Access, CairnError>();
  let writtenAt = clock.monotonic();
  let probeBytes = 1;
  /** An object of the last delete that failed. The probe's own object alone would test neither a batch nor that folder. */
  let undeleted: readonly string[] = [];
  const probes = new SingleFlight<void>();
  let probeId = '';

  async function watched<T>(access: Access, request: Promise<T>): Promise<T> {
    try {
      return await request;
    } catch (error) {
      if (bucketErrors.has(errorCode(error))) failures.set(access, error as CairnError);
      throw error;
    }
  }

  async function written(sizeBytes: number, request: Promise<void>): Promise<void> {
    try {
      await watched('writes', request);
      writtenAt = clock.monotonic();
      if (sizeBytes < probeBytes) return;
      failures.delete('writes');
      probeBytes = 1;
    } catch (error) {
      // A bucket near its quota accepts small objects and rejects large ones, so the probe must be as large.
      probeBytes = Math.min(2 ** Math.ceil(Math.log2(Math.max(1, sizeBytes))), bucketProbeBytesMax);
      throw error;
    }
  }

  async function probe(): Promise<void> {
    // Some stores limit the versions of a name. But where deletes fail, each new name would leave an object behind.
    if (probeId === '' || !failures.has('deletes')) probeId = uniqueName(random).slice(0, 16);
    // Objects are immutable, so each size has its own name.
    const name = `probes/${probeBytes}-${probeId}`;
    const attempt = (access: Access, request: Promise<unknown>) =>
      watched(access, request).then(
        () => failures.delete(access),
        () => {},
      );
    await attempt('writes', written(probeBytes, objects.put(name, [new Uint8Array(probeBytes)])));
    await Promise.all([
      attempt('reads', objects.get(name, { start: 0, end: 1 })),
      attempt('deletes', objects.delete([name, ...undeleted.map(siblingOf)])),
    ]);
  }

  return {
    objects: {
      put: (name, pieces, options) =>
        written(
          pieces.reduce((sum, { length }) => sum + length, 0),
          objects.put(name, pieces, options),
        ),
      putLarge: (name, sizeBytes, ...rest) => written(sizeBytes, objects.putLarge(name, sizeBytes, ...rest)),
      get: (...request) => watched('reads', objects.get(...request)),
      delete: (names) =>
        watched('deletes', objects.delete(names)).catch((error: unknown) => {
          undeleted = names.slice(0, 1);
          throw error;
        }),
      list: (prefix) => objects.list(prefix),
      deleteUnfinished: (...request) => objects.deleteUnfinished(...request),
      close: () => objects.close(),
    },
    check: {
      part: 'bucket',
      everyMilliseconds: healthLimits.healthCheckMilliseconds,
      async read(isOnDemand) {
        const isOld = clock.monotonic() - writtenAt > bucketProbeMilliseconds;
        // Missing delete permission is a lasting state, which is not worth a probe every second.
        const isBroken = failures.has('writes') || failures.has('reads');
        if (isBroken || (isOnDemand && (isOld || failures.size > 0))) {
          const probing = probes.run('', probe);
          // Probing an unreachable bucket is slow, and must not delay the report of known failures.
          await Promise.race([probing, sleep(clock, healthLimits.healthWaitMillisecondsMax / 2)]);
        }
        const unfinished = probes.inFlight('');
        if (failures.size === 0 && unfinished !== undefined) await unfinished;
        return [...failures].map(([access, error]) => accessFinding(access, error));
      },
    },
  };
}

/** A name in the same folder that no object has. */
const siblingOf = (name: string) => `${name}.absent`;

function accessFinding(access: Access, error: CairnError): Finding {
  return {
    code: `bucket_${access}_fail`,
    state: access === 'deletes' ? 'degraded' : 'failing',
    message: `${access} fail in the ${error.message}`,
    advice:
      errorCode(error) === 'unavailable'
        ? 'restore the connection to the object store; the server resumes automatically'
        : "check the key's permissions and the bucket's quota; the server resumes automatically",
    ...(access === 'writes' && { refusesWrites: true }),
  };
}

/** Reports a server that serves before it has loaded the whole blob index. */
export function indexLoadCheck(store: Pick<BucketStore, 'loadedFraction' | 'isReloading'>): HealthCheck {
  return {
    part: 'bucket',
    everyMilliseconds: healthLimits.healthCheckMilliseconds,
    read() {
      const { loadedFraction } = store;
      const advice = 'wait until the load has finished';
      if (store.isReloading) {
        const message = 'the load of the blob index was interrupted and starts over: requests for blobs wait meanwhile';
        return [
          { code: 'index_reloading', state: 'failing', message, advice, refusesWrites: true, refusesReads: true },
        ];
      }
      if (loadedFraction === undefined) return [];
      const message =
        `${Math.floor(100 * loadedFraction)} % of the blob index is loaded: on this server, lookups are slower, ` +
        'totals are too low, eviction is paused, and blob deletes, GC and scrubs are refused';
      return [{ code: 'index_loading', state: 'degraded', message, advice }];
    },
  };
}

/** Reports a server that has found, after its start, that the others use a different bucket. */
export function otherBucketCheck(store: Pick<BucketStore, 'mismatch'>): HealthCheck {
  return {
    part: 'bucket',
    everyMilliseconds: healthLimits.healthCheckMilliseconds,
    read() {
      if (store.mismatch === undefined) return [];
      const message = 'other servers with this metadata use a different bucket: this server refuses requests for blobs';
      const advice = 'stop all servers, copy the objects that the right bucket lacks, and start them with one --store';
      return [{ code: 'other_bucket', state: 'failing', message, advice, refusesWrites: true, refusesReads: true }];
    },
  };
}

/** Reports sorted runs that fall behind, which would otherwise show only when a new server starts. */
export function sortedRunsCheck(store: Pick<BucketStore, 'runFailure'>): HealthCheck {
  return {
    part: 'bucket',
    read() {
      const failure = store.runFailure;
      if (failure === undefined) return [];
      const message = `the sorted runs cannot be updated, so new servers start more slowly: ${failure.message}`;
      const advice = "check the key's permissions below index/; the server retries every minute";
      return [{ code: 'index_writes_fail', state: 'degraded', message, advice }];
    },
  };
}

/** Reports the differences between the bucket and the metadata that the last inventory found. */
export function bucketInventoryCheck(
  store: Pick<BucketStore, 'difference' | 'isSuperseded' | 'isRecovering'>,
): HealthCheck {
  const advice = "run `cairn rebuild` with a server's flags, and a --data that no server uses";
  return {
    part: 'bucket',
    isShared: true,
    everyMilliseconds: healthLimits.healthCheckMilliseconds,
    read() {
      const { forgotten, missing } = store.difference;
      if (store.isRecovering) {
        const message =
          'the database has lost commits, and a server restores the blob index from the bucket: writes are refused';
        const wait = 'wait: the servers resume automatically';
        return [{ code: 'index_recovering', state: 'failing', message, advice: wait, refusesWrites: true }];
      }
      const found: Finding[] = [];
      if (store.isSuperseded) {
        found.push({
          code: 'forgotten_objects',
          state: 'failing',
          message:
            'the metadata is older than the bucket, or is a copy of the metadata that the bucket belongs to: writes are refused',
          advice: `unless another deployment uses this bucket, ${advice}`,
          refusesWrites: true,
        });
      } else if (forgotten > 0) {
        const objects = count(forgotten, 'object', 'objects');
        const message = `the metadata is older than the bucket, and does not list ${objects}; none of them will be deleted`;
        found.push({ code: 'forgotten_objects', state: 'failing', message, advice });
      }
      if (missing > 0) {
        const message = `the bucket lacks ${count(missing, 'object', 'objects')} that the metadata lists`;
        const ways = `bring them back if you can, as from the old bucket after a move or by undeleting them, and run \`cairn scrub --now\`; only if they are lost, ${advice}, which drops their blobs for good`;
        found.push({ code: 'missing_objects', state: 'failing', message, advice: ways });
      }
      return found;
    },
  };
}
