// Health checks of conditions that suspend GC and eviction until an operator acts, or that a cache has ended by itself.

import type { Clock } from '../../base/clock.js';
import { formatBytes } from '../../base/text/quantities.js';
import type { Evictor } from '../../store/eviction/evictor.js';
import type { Collector } from '../../store/gc/collector.js';
import type { Reachability } from '../../store/gc/reachability.js';
import type { StoreTrust } from '../../store/trust/store-trust.js';
import type { Finding, HealthCheck } from './health-monitor.js';

/** How long a loss that a cache has accepted by itself stays in the health report. */
export const acceptedLossReportedMilliseconds = 60 * 60_000;

export function trustCheck(trust: Pick<StoreTrust, 'refresh' | 'loss' | 'metadataDoubt'>): HealthCheck {
  return {
    part: 'gc',
    async read(isOnDemand) {
      await trust.refresh(isOnDemand ? 'operator' : 'probe');
      const found: Finding[] = [];
      if (trust.loss !== undefined) {
        const message = `the log has lost records (${trust.loss}): blobs may be missing, and garbage collection, eviction and backup pruning are suspended`;
        const advice =
          'put the files of log/ back and restart, or run `cairn restore REPOSITORY --missing --at BACKUP` with a backup from before the loss (a replica is backfilled instead); then run `cairn gc --accept-loss` against this node';
        found.push({ code: 'log_lost', state: 'degraded', message, advice });
      }
      if (trust.metadataDoubt !== undefined) {
        const message =
          'the metadata was rolled back or replaced: newer names are missing, and garbage collection and eviction are suspended';
        const advice =
          'restore the correct metadata if it exists; then run `cairn gc --trust-metadata` against this node, which deletes the collectable blobs that the metadata does not reference';
        found.push({ code: 'metadata_distrusted', state: 'degraded', message, advice });
      }
      return found;
    },
  };
}

/** Reports for a while what a cache has just accepted without an operator. */
export function acceptedLossCheck(
  { loss, metadataDoubt }: Pick<StoreTrust, 'loss' | 'metadataDoubt'>,
  clock: Pick<Clock, 'monotonic'>,
): HealthCheck {
  const until = clock.monotonic() + acceptedLossReportedMilliseconds;
  const found = (what: string, advice: string): Finding => ({
    code: 'loss_accepted',
    state: 'degraded',
    message: `${what}, and the cache has accepted that, because it has never had names`,
    advice,
  });
  const findings: Finding[] = [];
  if (loss !== undefined) {
    findings.push(found(`the log has lost records (${loss})`, 'find the cause; builds store the lost outputs again'));
  }
  if (metadataDoubt !== undefined) {
    findings.push(
      found('the metadata was lost or rolled back', 'find the cause, and check the settings in `cairn namespace`'),
    );
  }
  return { part: 'gc', read: () => (clock.monotonic() < until ? findings : []) };
}

export function collectionCheck(collector: Pick<Collector, 'persistentFailure'>): HealthCheck {
  return {
    part: 'gc',
    read() {
      const failure = collector.persistentFailure;
      if (failure === undefined) return [];
      const message = `garbage collection keeps failing, so deleted data still uses space: ${failure.message}`;
      const advice = 'fix the cause, then run `cairn gc` against this node';
      return [{ code: 'gc_fails', state: 'degraded', message, advice }];
    },
  };
}

/** For a backend whose GC continues past such names, and so does not report them as its failure. */
export function brokenNamesCheck(reachability: Pick<Reachability, 'findBrokenName'>): HealthCheck {
  return {
    part: 'gc',
    async read() {
      const name = await reachability.findBrokenName();
      if (name === undefined) return [];
      const advice = 'restore it from a backup, store it again, or delete it; `cairn fsck` finds all lost data';
      return [{ code: 'broken_names', state: 'degraded', message: `${name} has lost its data`, advice }];
    },
  };
}

export function unclassifiedCheck(
  blobs: { readonly bytes: number },
  evictor: Pick<Evictor, 'isCrowded' | 'trouble'>,
): HealthCheck {
  return {
    part: 'cache',
    read() {
      if (blobs.bytes === 0 || !(evictor.isCrowded || evictor.trouble)) return [];
      const message = `the cache is short of space, and keeps ${formatBytes(blobs.bytes)} of Cairn 0.2.0 that may be git-lfs objects`;
      const advice =
        'push the objects of every git-lfs repository again (git lfs push --all), and only then run `cairn gc --evict-unclassified`';
      return [{ code: 'unclassified_blobs', state: 'degraded', message, advice }];
    },
  };
}
