// Refuses the writes to names that would exceed a quota. A namespace's bytes are those of its last count, plus this
// server's writes since that count began. That errs only upwards, so a write that does not fit makes the server count
// again before it refuses, unless a count has just ended and too little was deleted since. Other servers' changes show in the next count.
// Under a keep rule, the server prunes before that count. It also waits for the writes in flight, whose prunes may free space.

import { resultWithin } from '../../base/async/result-within.js';
import { type Clock, sleep } from '../../base/clock.js';
import { type CairnError, type ErrorCode, errorCode, quotaRefusal } from '../../base/errors.js';
import { accessLimits } from '../../base/limits/access.js';
import type { KeepRule } from '../../base/names/keep-rule.js';
import {
  covers,
  keepRuleIn,
  type NamespaceQuota,
  type NamespaceSettings,
  type QuotaReservation,
  quotasOf,
  type WriteRules,
} from '../../base/names/namespace.js';
import { formatBytes } from '../../base/text/quantities.js';
import type { NamedBytes } from './named-bytes.js';
import type { NamespaceCatalog } from './namespace-catalog.js';

/** Namespaces whose bytes a server remembers, apart from those with writes in flight. A quota with `*` has many. */
const quotaTalliesCountMax = 10_000;
/** After a count, the next one waits this many times as long as it took. */
const quotaCountPauseFactor = 4;
/** How long a write waits for the next write in flight to end, and for all writes and prunes together. */
const quotaWriteWaitMillisecondsMax = 5000;
const quotaWaitMillisecondsMax = 20_000;

export interface NameQuotasDeps {
  readonly catalog: Pick<NamespaceCatalog, 'all' | 'isWriteOnce'>;
  readonly clock: Pick<Clock, 'monotonic' | 'after'>;
  /** See `countNamedBytes`. */
  count(namespace: string): Promise<NamedBytes>;
  /** See `VersionPruner.pruneNow`. */
  prune(namespace: string): Promise<number>;
  readonly checkSize?: WriteRules['checkSize'];
}

/** After any other error, a commit may still have happened. */
const refusals: readonly ErrorCode[] = ['invalid_argument', 'not_found', 'already_exists', 'failed_precondition'];

class Tally {
  /** The result of the last count. */
  countedBytes = 0;
  /** The shares of the unfinished uploads in it, and of the earlier versions of files. */
  uploadBytes = 0;
  historyBytes = 0;
  /** The last count, plus the writes since it began. */
  bytes = 0;
  /** The bytes of the writes that overlapped the last count, which may have seen them too. */
  overlapBytes = 0;
  /** The most that this server has freed since the last count began. The count may not have seen them, so they are not subtracted. */
  freedBytes = 0;
  /** The bytes of writes that have not committed yet. */
  pendingBytes = 0;
  /** The sum of all committed writes, to find those that overlap a count. */
  writtenBytes = 0;
  /** The events after which another prune and count may find space. */
  changesCount = 0;
  /** If a prune preceded the last count: those two at its start, and the bytes that it spared. */
  pruned: { readonly writtenBytes: number; readonly changesCount: number; readonly sparedBytes: number } | undefined;
  /** Resolves when the next pending write ends. */
  settling: PromiseWithResolvers<true> | undefined;
  counting: Promise<void> | undefined;
  /** In monotonic time: when the last count ended, and when the next one may begin. */
  countedAt = Number.NEGATIVE_INFINITY;
  pausedUntil = Number.NEGATIVE_INFINITY;

  settle(bytes: number, isWritten: boolean): void {
    this.pendingBytes -= bytes;
    if (bytes > 0) {
      this.settling?.resolve(true);
      this.settling = undefined;
    }
    if (!isWritten) return;
    this.bytes += bytes;
    this.writtenBytes += bytes;
    this.changesCount++;
  }

  /** Spared versions must not block the writes that the rule makes space for. They may take one more quota. */
  usedOf({ quotaBytes }: NamespaceQuota): number {
    return this.bytes + this.pendingBytes - Math.min(quotaBytes, this.pruned?.sparedBytes ?? 0);
  }
}

/** The state of one `QuotaReservation`. */
interface Reserved {
  /** The quotas that apply to the name. */
  readonly limits: readonly { readonly quota: NamespaceQuota; readonly tally: Tally }[];
  /** Its share of the pending bytes of each tally. */
  bytes: number;
}

/** A request to raise a reservation to `bytes`, under one of its quotas. The getters follow the tally as it changes. */
class Demand {
  /** The tally's `changesCount` when the request arrived. */
  readonly changesCount: number;

  constructor(
    readonly quota: NamespaceQuota,
    readonly tally: Tally,
    readonly reserved: Reserved,
    readonly bytes: number,
  ) {
    this.changesCount = tally.changesCount;
  }

  /** Without the reservation itself. */
  get usedBytes(): number {
    return this.tally.usedOf(this.quota) - this.reserved.bytes;
  }

  get excessBytes(): number {
    return this.usedBytes + this.bytes - this.quota.quotaBytes;
  }
}

const exceedsQuota = (demand: Demand) => demand.excessBytes > 0;

function release(reserved: Reserved, isWritten = false): void {
  for (const { tally } of reserved.limits) tally.settle(reserved.bytes, isWritten);
  reserved.bytes = 0;
}

export class NameQuotas implements WriteRules {
  #tallies = new Map<string, Tally>();

  constructor(private readonly deps: NameQuotasDeps) {}

  get checkSize(): WriteRules['checkSize'] {
    return this.deps.checkSize;
  }

  isWriteOnce(name: string): boolean {
    return this.deps.catalog.isWriteOnce(name);
  }

  keepRuleOf(name: string): KeepRule | undefined {
    return keepRuleIn(this.deps.catalog.all, name);
  }

  async checkQuota(name: string, bytes: number, movedFrom?: string): Promise<void> {
    const reservation = this.reserve(name, movedFrom);
    await reservation?.growTo(bytes);
    reservation?.release();
  }

  charge<T>(name: string, bytes: number, commit: () => Promise<T>, movedFrom?: string): Promise<T> {
    const reservation = this.reserve(name, movedFrom);
    if (reservation === undefined) return commit();
    return reservation.growTo(bytes).then(() => reservation.commit(commit));
  }

  reserve(name: string, movedFrom = ''): QuotaReservation | undefined {
    const quotas = quotasOf(this.deps.catalog.all, name).filter(({ namespace }) => !covers(namespace, movedFrom));
    if (quotas.length === 0) return undefined;
    const limits = quotas.map((quota) => ({ quota, tally: this.#tallyOf(quota.namespace) }));
    const reserved: Reserved = { limits, bytes: 0 };
    const commit = async <T>(write: () => Promise<T>) => {
      let mayBeWritten = true;
      try {
        return await write();
      } catch (error) {
        mayBeWritten = !refusals.includes(errorCode(error));
        throw error;
      } finally {
        release(reserved, mayBeWritten);
      }
    };
    return { growTo: (bytes) => this.#growTo(reserved, bytes), commit, release: () => release(reserved) };
  }

  /** Nothing is awaited between the last check and the reservation, or at all if the bytes fit in tallies that have a count. */
  async #growTo(reserved: Reserved, bytes: number): Promise<void> {
    if (reserved.bytes > 0 && bytes <= reserved.bytes) return;
    const { clock } = this.deps;
    const demands = reserved.limits.map(({ quota, tally }) => new Demand(quota, tally, reserved, bytes));

    for (const demand of demands) {
      const { quota, tally } = demand;
      const age = clock.monotonic() - tally.countedAt;
      if (exceedsQuota(demand) && demand.excessBytes <= tally.freedBytes) tally.pausedUntil = Number.NEGATIVE_INFINITY;
      if (exceedsQuota(demand)) await this.#recount(quota.namespace, tally, this.#hasKeepRule(quota));
      else if (!Number.isFinite(age)) await this.#recount(quota.namespace, tally);
      // The next write retries a count that fails.
      else if (age > accessLimits.quotaCountMilliseconds) this.#recount(quota.namespace, tally)?.catch(() => {});
      // Only another count shows whether the last one has seen the writes and deletes that overlapped it.
      if (exceedsQuota(demand) && demand.excessBytes <= tally.overlapBytes + tally.freedBytes)
        await this.#count(quota.namespace, tally, this.#hasKeepRule(quota));
    }

    const deadline = clock.monotonic() + quotaWaitMillisecondsMax;
    let unmet = demands.findLast(exceedsQuota);
    while (unmet !== undefined && bytes <= unmet.quota.quotaBytes && this.#hasKeepRule(unmet.quota)) {
      const mayFit = await this.#pruneFor(unmet);
      unmet = demands.findLast(exceedsQuota);
      if (!mayFit || clock.monotonic() >= deadline) break;
    }

    if (unmet !== undefined) {
      release(reserved);
      throw overQuota(unmet);
    }
    for (const { tally } of demands) tally.pendingBytes += bytes - reserved.bytes;
    reserved.bytes = bytes;
  }

  onFreed(name: string, bytesMax?: number): void {
    for (const { namespace } of quotasOf(this.deps.catalog.all, name)) {
      const tally = this.#tallyOf(namespace);
      tally.freedBytes += bytesMax ?? 0;
      if (bytesMax !== undefined) continue;
      tally.pausedUntil = Number.NEGATIVE_INFINITY;
      tally.changesCount++;
    }
  }

  /** Counts the namespace's bytes, after the pause that follows the last count, unless something was deleted since. */
  async bytesOf(namespace: string): Promise<number> {
    const tally = this.#tallyOf(namespace);
    const pause = tally.freedBytes > 0 ? 0 : tally.pausedUntil - this.deps.clock.monotonic();
    if (pause > 0) await sleep(this.deps.clock, pause);
    await this.#count(namespace, tally);
    return tally.countedBytes;
  }

  /** The last count, plus this server's writes since. */
  estimateOf(namespace: string): number {
    return this.#tallies.get(namespace)?.bytes ?? 0;
  }

  /** Whether a rule may apply to a name in the namespace. */
  #hasKeepRule({ namespace }: NamespaceQuota): boolean {
    const isInside = ({ keep, namespace: inner }: NamespaceSettings) => keep !== undefined && covers(namespace, inner);
    return this.keepRuleOf(namespace) !== undefined || this.deps.catalog.all.some(isInside);
  }

  /** Prunes and counts again, if necessary after the next write in flight. Returns false if that cannot help. */
  async #pruneFor({ quota, tally, reserved, excessBytes, changesCount }: Demand): Promise<boolean> {
    if (tally.pruned !== undefined && tally.pruned.changesCount >= changesCount) {
      const unprunedBytes = tally.writtenBytes - tally.pruned.writtenBytes;
      // The tally has a write twice if it overlapped the count.
      if (excessBytes - tally.freedBytes > 2 * (unprunedBytes + tally.pendingBytes - reserved.bytes)) return false;
      if (unprunedBytes === 0 && excessBytes > tally.freedBytes) {
        tally.settling ??= Promise.withResolvers();
        return (await resultWithin(this.deps.clock, quotaWriteWaitMillisecondsMax, tally.settling.promise)) ?? false;
      }
    }
    await this.#count(quota.namespace, tally, true);
    return true;
  }

  #recount(namespace: string, tally: Tally, prunes = false): Promise<void> | undefined {
    return this.deps.clock.monotonic() < tally.pausedUntil ? tally.counting : this.#count(namespace, tally, prunes);
  }

  #count(namespace: string, tally: Tally, prunes = false): Promise<void> {
    const { clock, count, prune } = this.deps;
    const start = clock.monotonic();
    const { writtenBytes, changesCount } = tally;
    const measure = async () => {
      const pruned = prunes ? { writtenBytes, changesCount, sparedBytes: await prune(namespace) } : undefined;
      const { freedBytes } = tally;
      const counted = await count(namespace);
      tally.freedBytes -= freedBytes;
      return { pruned, ...counted };
    };
    tally.counting ??= measure()
      .then(({ pruned, bytes, uploadBytes, historyBytes }) => {
        tally.pruned = pruned;
        tally.uploadBytes = uploadBytes;
        tally.historyBytes = historyBytes;
        tally.countedBytes = bytes;
        tally.overlapBytes = tally.writtenBytes - writtenBytes;
        tally.bytes = bytes + tally.overlapBytes;
        tally.countedAt = clock.monotonic();
        tally.pausedUntil = tally.countedAt + quotaCountPauseFactor * (tally.countedAt - start);
      })
      .finally(() => {
        tally.counting = undefined;
      });
    return tally.counting;
  }

  /** Keeps the tallies in the order of their use, and forgets the oldest idle one above the limit. */
  #tallyOf(namespace: string): Tally {
    const tally = this.#tallies.get(namespace) ?? new Tally();
    this.#tallies.delete(namespace);
    for (const [other, { pendingBytes, counting }] of this.#tallies) {
      if (this.#tallies.size < quotaTalliesCountMax) break;
      if (pendingBytes === 0 && counting === undefined) this.#tallies.delete(other);
    }
    this.#tallies.set(namespace, tally);
    return tally;
  }

  /** Call this when the settings change: writes are not tallied while a namespace has no quota. */
  onSettingsChanged(): void {
    const hasQuota = (name: string) =>
      quotasOf(this.deps.catalog.all, name).some(({ namespace }) => namespace === name);
    this.#tallies = new Map([...this.#tallies].filter(([namespace]) => hasQuota(namespace)));
  }
}

function overQuota({ quota, tally: { uploadBytes, historyBytes }, usedBytes, bytes }: Demand): CairnError {
  const { namespace, quotaBytes } = quota;
  const uploads = uploadBytes > 0 ? `, including ${formatBytes(uploadBytes)} for unfinished uploads` : '';
  const state = `uses ${formatBytes(usedBytes)} of its quota of ${formatBytes(quotaBytes)}${uploads}`;
  const advice =
    'delete or prune something in it, abort its unfinished uploads (`cairn file uploads`), or ask an admin to raise the quota';
  const history =
    historyBytes > 0
      ? `. Earlier versions of files take ${formatBytes(historyBytes)}, which \`cairn namespace set --keep-last\` can limit`
      : '';
  return quotaRefusal(
    namespace,
    `the namespace ${JSON.stringify(namespace)} ${state}, and cannot take ${formatBytes(bytes)} more: ${advice}${history}`,
  );
}
