// Refuses the writes to names that would exceed a quota. A namespace's bytes are those of its last count, plus this
// server's writes since that count began. That errs only upwards, so a write that does not fit makes the server count
// again before it refuses, unless a count has just ended. Deletions and the writes of other servers show in the next count.

import { type Clock, sleep } from '../../base/clock.js';
import { CairnError, type ErrorCode, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { covers, type NamespaceSettings, type WriteRules } from '../../base/namespace.js';
import { formatBytes } from '../../base/quantities.js';
import type { NamespaceCatalog } from './namespace-catalog.js';

export interface NameQuotasDeps {
  readonly catalog: Pick<NamespaceCatalog, 'all' | 'isWriteOnce'>;
  readonly clock: Pick<Clock, 'monotonic' | 'after'>;
  /** See `countNamedBytes`. */
  count(namespace: string): Promise<number>;
}

/** After any other error, a commit may still have happened. */
const refusals: readonly ErrorCode[] = ['invalid_argument', 'not_found', 'already_exists', 'failed_precondition'];

class Tally {
  /** The result of the last count. */
  countedBytes = 0;
  /** The same, plus the writes since it began. */
  bytes = 0;
  /** The bytes of writes that have not committed yet. */
  pendingBytes = 0;
  /** The sum of all committed writes, to find those that overlap a count. */
  writtenBytes = 0;
  counting: Promise<void> | undefined;
  /** In monotonic time: when the last count ended, and when the next one may begin. */
  countedAt = Number.NEGATIVE_INFINITY;
  pausedUntil = Number.NEGATIVE_INFINITY;
}

export class NameQuotas implements WriteRules {
  #tallies = new Map<string, Tally>();

  constructor(private readonly deps: NameQuotasDeps) {}

  isWriteOnce(name: string): boolean {
    return this.deps.catalog.isWriteOnce(name);
  }

  async checkQuota(name: string, bytes: number, movedFrom?: string): Promise<void> {
    (await this.#reserve(this.#quotasOf(name, movedFrom), bytes))(false);
  }

  charge<T>(name: string, bytes: number, commit: () => Promise<T>, movedFrom?: string): Promise<T> {
    const quotas = this.#quotasOf(name, movedFrom);
    if (quotas.length === 0) return commit();
    return this.#reserve(quotas, bytes).then(async (settle) => {
      let mayBeWritten = true;
      try {
        return await commit();
      } catch (error) {
        mayBeWritten = !refusals.includes(errorCode(error));
        throw error;
      } finally {
        settle(mayBeWritten);
      }
    });
  }

  /** Counts the namespace's bytes, after the pause that follows the last count. */
  async bytesOf(namespace: string): Promise<number> {
    const tally = this.#tallyOf(namespace);
    const pause = tally.pausedUntil - this.deps.clock.monotonic();
    if (pause > 0) await sleep(this.deps.clock, pause);
    await this.#count(namespace, tally);
    return tally.countedBytes;
  }

  /** The last count, plus this server's writes since. */
  estimateOf(namespace: string): number {
    return this.#tallies.get(namespace)?.bytes ?? 0;
  }

  #quotasOf(name: string, movedFrom = ''): NamespaceSettings[] {
    return this.deps.catalog.all.filter(
      ({ namespace, quotaBytes }) => quotaBytes && covers(namespace, name) && !covers(namespace, movedFrom),
    );
  }

  /** Returns a function that ends the reservation. */
  async #reserve(quotas: readonly NamespaceSettings[], bytes: number): Promise<(isWritten: boolean) => void> {
    const tallies = quotas.map(({ namespace }) => this.#tallyOf(namespace));
    const usedOf = (index: number) => tallies[index]!.bytes + tallies[index]!.pendingBytes;
    const isOver = ({ quotaBytes }: NamespaceSettings, index: number) => usedOf(index) + bytes > quotaBytes!;
    for (const [index, quota] of quotas.entries()) {
      const tally = tallies[index]!;
      const age = this.deps.clock.monotonic() - tally.countedAt;
      if (!Number.isFinite(age) || isOver(quota, index)) await this.#recount(quota.namespace, tally);
      // The next write retries a count that fails.
      else if (age > limits.quotaCountMilliseconds) this.#recount(quota.namespace, tally)?.catch(() => {});
    }
    const index = quotas.findIndex(isOver);
    if (index >= 0) throw overQuota(quotas[index]!, usedOf(index), bytes);
    for (const tally of tallies) tally.pendingBytes += bytes;
    return (isWritten) => {
      for (const tally of tallies) {
        tally.pendingBytes -= bytes;
        if (!isWritten) continue;
        tally.bytes += bytes;
        tally.writtenBytes += bytes;
      }
    };
  }

  #recount(namespace: string, tally: Tally): Promise<void> | undefined {
    return this.deps.clock.monotonic() < tally.pausedUntil ? tally.counting : this.#count(namespace, tally);
  }

  #count(namespace: string, tally: Tally): Promise<void> {
    const { clock, count } = this.deps;
    const start = clock.monotonic();
    const { writtenBytes } = tally;
    tally.counting ??= count(namespace)
      .then((bytes) => {
        tally.countedBytes = bytes;
        tally.bytes = bytes + tally.writtenBytes - writtenBytes;
        tally.countedAt = clock.monotonic();
        tally.pausedUntil = tally.countedAt + limits.quotaCountPauseFactor * (tally.countedAt - start);
      })
      .finally(() => {
        tally.counting = undefined;
      });
    return tally.counting;
  }

  #tallyOf(namespace: string): Tally {
    const tally = this.#tallies.get(namespace) ?? new Tally();
    this.#tallies.set(namespace, tally);
    return tally;
  }

  /** Call this when the settings change: writes are not tallied while a namespace has no quota. */
  onSettingsChanged(): void {
    const hasQuota = new Set(
      this.deps.catalog.all.flatMap(({ namespace, quotaBytes }) => (quotaBytes ? namespace : [])),
    );
    this.#tallies = new Map([...this.#tallies].filter(([namespace]) => hasQuota.has(namespace)));
  }
}

function overQuota({ namespace, quotaBytes }: NamespaceSettings, usedBytes: number, bytes: number): CairnError {
  const state = `has ${formatBytes(usedBytes)} of its quota of ${formatBytes(quotaBytes!)}`;
  const advice = 'delete or prune something in it, or ask an admin to raise the quota';
  return new CairnError(
    'no_space',
    `the namespace ${JSON.stringify(namespace)} ${state}, and cannot take ${formatBytes(bytes)} more: ${advice}`,
    { subject: { kind: 'namespace', id: namespace } },
  );
}
