// Health checks of a server's local components: its process, disk, cache and scrubber.

import type { ServingState } from '../../api/common/serving-state.js';
import type { Clock } from '../../base/clock.js';
import type { ErrorCode } from '../../base/errors.js';
import { taskLimits } from '../../base/limits/task.js';
import { isLockFile } from '../../base/monitoring/file-watch.js';
import { type MissCounts, missCounts, missShares } from '../../base/names/miss-cause.js';
import { diskSpaceOf } from '../../base/node/disk-space.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { count, formatBytes } from '../../base/text/quantities.js';
import { mib } from '../../base/units.js';
import type { ScrubState } from '../../store/cas/scrub/scrubber.js';
import { describeObstacle, type Obstacle } from '../../store/eviction/eviction-obstacle.js';
import type { Evictor } from '../../store/eviction/evictor.js';
import type { Finding, HealthCheck } from './health-monitor.js';

const freeSpace = 'free space on its file system, or delete unneeded data (`cairn du` shows what uses the space)';
/** How long a worker thread's crash stays in the health report. */
export const workerDeathReportedMilliseconds = 15 * 60_000;
/** A disk is nearly full if its free space is below this size, or below stored plus free bytes over this divisor. */
const scarceDiskBytes = 1024 * mib;
const scarceDiskDivisor = 20;
/** A disk is full below this much free space, since a file chunk may no longer fit. */
const exhaustedDiskBytes = 2 * mib;

/** Maps the error with which the local store or metadata refuses writes to a finding. */
export function diskFailure(code: ErrorCode): Finding {
  const failure = { code, state: 'failing', refusesWrites: true } as const;
  if (code === 'no_space') return { ...failure, message: 'the disk is full: writes are refused', advice: freeSpace };
  if (code === 'overloaded') {
    const message = 'the server has run out of file descriptors: writes are refused';
    const advice = 'the server resumes by itself; raise its limit of open files, with LimitNOFILE or ulimit -n';
    return { ...failure, message, advice };
  }
  if (code === 'corrupt') {
    const message = 'the metadata has lost an acknowledged write: writes are refused';
    return { ...failure, message, advice: "read the server's log, and restore a backup" };
  }
  const advice = "read the server's log, repair or replace the disk, and restart the server";
  return { ...failure, message: 'a write to the disk has failed: writes are refused', advice };
}

export function stalledDisk(directory: string, refusesReads: boolean): Finding {
  return {
    code: 'disk_stalled',
    state: 'failing',
    refusesWrites: true,
    refusesReads,
    message: `the disk of ${directory} does not finish its writes: ${refusesReads ? 'requests are refused' : 'uploads wait'}`,
    advice: "check the disk or volume, and the kernel's log; the server resumes when the disk responds",
  };
}

/** `file` is relative to the data directory. */
export function displacedFile(file: string, mayHaveReplicas: boolean): Finding {
  const message = `${file} in the data directory was deleted, moved or replaced: writes are refused`;
  const finding = { code: 'file_displaced', state: 'failing', refusesWrites: true, message } as const;
  if (isLockFile(file)) return { ...finding, advice: 'restart the server: the file has no data, so nothing is lost' };
  // The server keeps few files of `large/` open, so a backup would lack the others.
  const save =
    file === 'large'
      ? 'stop the server, copy the files back into large/ beside any new ones, start it, and run `cairn scrub --now`. If they are lost, run `cairn restore REPOSITORY --missing` with an earlier backup'
      : 'do not stop the server yet, because it may hold the only copy of some data: run `cairn backup REPOSITORY`. Then stop it, and restore that backup into an empty directory. A backup has no tokens or logins, so all clients then need new ones';
  const advice = mayHaveReplicas ? `${save}. If other nodes have replicas, replace this node instead` : save;
  return { ...finding, advice };
}

export function serverCheck(deps: {
  readonly serving: Pick<ServingState, 'status'>;
  readonly clock: Pick<Clock, 'monotonic'>;
  /** In monotonic time. Undefined if no worker has died. */
  lastWorkerDeathAt(): number | undefined;
  silentWorkers(): readonly number[];
}): HealthCheck {
  return {
    part: 'server',
    read() {
      const found: Finding[] = [];
      if (deps.serving.status === 'draining') {
        found.push({ code: 'draining', state: 'failing', message: 'the server is stopping', advice: 'start it again' });
      }
      const silent = deps.silentWorkers();
      if (silent.length > 0) {
        found.push({
          code: 'worker_silent',
          state: 'degraded',
          message: `no response from worker thread ${silent.join(', ')}; new connections go to the others`,
          advice: 'check the load of the machine; the server replaces a worker that is stuck',
        });
      }
      const age = deps.clock.monotonic() - (deps.lastWorkerDeathAt() ?? Number.NEGATIVE_INFINITY);
      if (age < workerDeathReportedMilliseconds) {
        const message = `a worker thread died ${Math.round(age / 1000)} s ago, and its clients had to reconnect`;
        found.push({ code: 'worker_died', state: 'degraded', message, advice: 'report the cause in the log as a bug' });
      }
      return found;
    },
  };
}

/** `store` is undefined if the blobs are not on this disk. */
export function diskSpaceCheck(
  serving: Pick<ServingState, 'reason'>,
  directory: string,
  store: Pick<BlobStore, 'usage'> | undefined,
): HealthCheck {
  return {
    part: 'disk',
    async read() {
      const [{ freeBytes }, usage] = await Promise.all([diskSpaceOf(directory), store?.usage()]);
      const wanted = Math.max(
        scarceDiskBytes,
        ((usage?.storedBytes ?? usage?.bytes ?? 0) + freeBytes) / scarceDiskDivisor,
      );
      // Compaction frees the dead space when a write needs it.
      const { deadBytes = 0, stuckBytes = 0 } = usage ?? {};
      if (freeBytes + deadBytes - stuckBytes >= wanted || serving.reason === 'no_space') return [];
      const dead = deadBytes > 0 ? `, and ${formatBytes(deadBytes)} of dead space` : '';
      const message = `the disk is nearly full: ${formatBytes(freeBytes)} are left${dead}`;
      // The store keeps accepting small blobs until the disk has no space for them either.
      const state = freeBytes < exhaustedDiskBytes ? 'failing' : 'degraded';
      return [{ code: 'little_space', state, message, advice: freeSpace }];
    },
  };
}

const cacheAdvice: Readonly<Record<Obstacle['cause'], string>> = {
  failure: 'fix the cause; eviction resumes automatically',
  names:
    'delete names or abort unfinished uploads (`cairn du` shows both), lower the quotas that reserve space, or raise --cache or --max-size',
  compaction: 'see the task store-upkeep in `cairn status --tasks`, and check the free space of the disk',
  leases:
    'restart with a larger size, with --cache in place of --max-size, or with --when-full evict; a shorter --keep helps only after the existing leases have expired',
  use: 'if this lasts, raise --cache or --max-size; in a cluster, pass --cache or --when-full evict to every server',
};

/** A cache at its size limit is healthy, as long as it can evict. */
/** `pauseSeconds` returns how much longer this server vetoes the evictions that the cache needs. */
export function cacheCheck(
  evictor: Pick<Evictor, 'trouble'> & Partial<Pick<Evictor, 'blamedNamesBytes'>>,
  pauseSeconds = () => 0,
): HealthCheck {
  return {
    part: 'cache',
    read(): Finding[] {
      const seconds = pauseSeconds();
      if (seconds > 0) {
        const message = `the cache is above its size limit, and eviction is paused for ${seconds} s more, because a server has stopped without handing over its leases`;
        const advice = 'wait: eviction resumes automatically; with --when-full evict it never pauses';
        return [{ code: 'eviction_paused', state: 'degraded', message, advice }];
      }
      const { trouble, blamedNamesBytes: bytes } = evictor;
      if (trouble === undefined && bytes !== undefined) {
        const message = `an upload was refused: ${describeObstacle({ cause: 'names', bytes })}`;
        return [{ code: 'cache_full_of_names', state: 'degraded', message, advice: cacheAdvice.names }];
      }
      if (trouble === undefined) return [];
      const { obstacle } = trouble;
      const state = trouble.state === 'refusing' ? 'failing' : 'degraded';
      const advice = cacheAdvice[obstacle.cause];
      if (obstacle.cause === 'failure') {
        return [{ code: 'eviction_fails', state, message: `eviction is failing: ${obstacle.error.message}`, advice }];
      }
      if (state === 'failing') {
        return [{ code: 'cache_full', state, message: `new blobs are refused: ${describeObstacle(obstacle)}`, advice }];
      }
      const cause = obstacle.cause === 'names' ? 'referenced by names' : 'leased';
      const message = `the cache is above its size limit, because its blobs are ${cause}`;
      return [{ code: 'cache_overfull', state, message, advice }];
    },
  };
}

/** `filesBytes` returns at least what the files take of the cache. */
export function filesInCacheCheck(bytesMax: number, filesBytes: () => Promise<number>): HealthCheck {
  return {
    part: 'cache',
    async read() {
      const bytes = await filesBytes();
      if (bytes <= bytesMax / 2) return [];
      const message = `files take up to ${formatBytes(bytes)} of this cache of ${formatBytes(bytesMax)}, and are never evicted`;
      const advice = 'delete files (`cairn du` shows them), and give build tools their gateway instead of S3';
      return [{ code: 'cache_full_of_files', state: 'degraded', message, advice }];
    },
  };
}

const earlyEvictions = {
  leased: 'the cache was full, and has evicted leased blobs, as --cache and --when-full evict allow',
  recent: 'the cache was full, and has evicted blobs that were used within the last --keep period',
};

/** From this share of the misses on, the advice is a larger cache or quota. */
const advisedMissesFraction = 0.1;

export function earlyEvictionCheck(
  evictor: Pick<Evictor, 'earlyEviction'>,
  lookups: () => Promise<ReadonlyMap<string, { readonly missCauses: MissCounts }>>,
): HealthCheck {
  return {
    part: 'cache',
    async read() {
      const kind = evictor.earlyEviction;
      if (kind === undefined) return [];
      const message = `${earlyEvictions[kind]}: running builds may miss them`;
      const advice = sizeAdvice(Array.from((await lookups()).values(), ({ missCauses }) => missCauses));
      return [{ code: 'cache_evicts_early', state: 'degraded', message, advice }];
    },
  };
}

/** It names no namespace, because the caller may not read it. */
function sizeAdvice(namespaces: readonly MissCounts[]): string {
  const raise = 'raise --cache or --max-size, on a disk that has the space';
  const shares = missShares(missCounts((cause) => namespaces.reduce((sum, misses) => sum + misses[cause], 0)));
  // Clients that use only blobs look up no keys.
  if (shares === undefined) return `clients use more data within one --keep period than the cache holds: ${raise}`;
  const percent = (share: number) => `${Math.floor(100 * share)}% of the misses`;
  const highest = Math.max(...namespaces.map((misses) => missShares(misses)?.eviction ?? 0));
  const gain =
    highest >= advisedMissesFraction
      ? `but up to ${Math.floor(100 * highest)}% in one namespace`
      : 'so a larger cache would gain few hits';
  return [
    shares.eviction >= advisedMissesFraction
      ? `eviction has caused ${percent(shares.eviction)}: ${raise}`
      : `eviction has caused only ${percent(shares.eviction)}, ${gain}`,
    ...(shares.quota >= advisedMissesFraction
      ? [`quotas have caused ${percent(shares.quota)}, which only larger quotas avoid`]
      : []),
    '`cairn cache stats` has the shares of each namespace',
  ].join('; ');
}

/** After a crash or a change of address the store may lack writes, which only a comparison with the other replicas detects. */
export function comparisonCheck(replica: { readonly isCompared: boolean }): HealthCheck {
  const message =
    'the node did not stop cleanly or has a new address, and has yet to compare its blobs with the other replicas';
  const advice = 'wait: the node compares them automatically while the other nodes are running';
  return {
    part: 'replicas',
    read: () => (replica.isCompared ? [] : [{ code: 'comparing', state: 'degraded', message, advice }]),
  };
}

export function scrubCheck(deps: {
  readonly clock: Pick<Clock, 'now'>;
  readonly isInBucket: boolean;
  /** Undefined for a bucket that is scrubbed only on demand. */
  readonly bucketIntervalSeconds?: number | undefined;
  /** Whether other nodes may have intact replicas. */
  readonly isReplicated?: () => boolean;
  state(): ScrubState;
}): HealthCheck {
  const { clock, isInBucket, bucketIntervalSeconds = Number.POSITIVE_INFINITY } = deps;
  const intervalMilliseconds = isInBucket ? 1000 * bucketIntervalSeconds : taskLimits.scrubRoundMilliseconds;
  return {
    part: 'scrub',
    isShared: isInBucket,
    read() {
      const { damaged, unreadable, checkedSince } = deps.state();
      const found: Finding[] = [];
      if (damaged > 0) {
        const message = `${count(damaged, 'blob is', 'blobs are')} damaged`;
        const first = deps.isReplicated?.()
          ? 'wait: the node repairs them from an intact replica, if there is one. If not, '
          : '';
        const advice = `${first}\`cairn scrub\` lists the damage. If their files are back, run \`cairn scrub --now\`. Otherwise store the same bytes again, restore them from a backup, or delete an unwanted blob with \`cairn rm DIGEST\``;
        found.push({ code: 'damaged_blobs', state: 'degraded', message, advice });
      }
      if (unreadable > 0) {
        const message = `${count(unreadable, 'blob', 'blobs')} could not be read`;
        const advice = `read the server's log, repair the ${isInBucket ? 'bucket' : 'disk'}, and run \`cairn scrub --now\``;
        found.push({ code: 'unreadable_blobs', state: 'degraded', message, advice });
      }
      if (checkedSince > 0 && clock.now() - checkedSince > 2 * intervalMilliseconds) {
        const message = 'some blobs have not been scrubbed for twice the scrub interval';
        found.push({ code: 'scrub_overdue', state: 'unknown', message, advice: 'run `cairn scrub --now`' });
      }
      return found;
    },
  };
}
