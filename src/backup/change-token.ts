// Shows a backup, without a scan, that nothing has changed. The server returns the same random token for as long as its
// blobs, key records and backed-up metadata stay the same. The token is kept only in memory, so it survives neither a
// restart nor a restore of the data directory. A different token proves nothing. Calls may overlap.

import type { Clock } from '../base/clock.js';
import { metadataLimits } from '../base/limits/metadata.js';
import { type Random, uniqueName } from '../base/random.js';
import { changesBetween } from '../meta/changes-between.js';
import { currentRevision } from '../meta/current-revision.js';
import { keyName } from '../meta/keys.js';
import type { KvEvent, KvStore } from '../meta/kv.js';
import type { DataKinds } from '../store/gc/data-kind.js';
import { isBackedUp } from './backed-up-rows.js';
import { backupCountKey } from './backup-count.js';

export interface ChangeTokenDeps {
  readonly kv: Pick<KvStore, 'range' | 'watch' | 'txn'>;
  readonly kinds: DataKinds;
  readonly clock: Pick<Clock, 'after'>;
  readonly random: Random;
  /** See `LocalStore.generation`. Undefined if the data can change without this process noticing. */
  storeGeneration(): string | undefined;
}

interface Issued {
  readonly token: string;
  readonly generation: string;
  /** No backed-up row has changed up to this revision. */
  revision: number;
}

export class ChangeToken {
  #issued: Issued | undefined;
  #cancelCheck = () => {};
  #isClosed = false;

  constructor(private readonly deps: ChangeTokenDeps) {}

  /** Undefined if this server cannot track changes. */
  async current(): Promise<string | undefined> {
    const { kv, random, storeGeneration } = this.deps;
    const last = this.#issued;
    if (last !== undefined && (await this.#isValid(last))) return last.token;
    const generation = storeGeneration();
    if (generation === undefined) return undefined;
    const issued = { token: uniqueName(random), generation, revision: await currentRevision(kv) };
    this.#issued = issued;
    this.#scheduleCheck(issued);
    return issued.token;
  }

  close(): void {
    this.#isClosed = true;
    this.#cancelCheck();
  }

  /** Reads the metadata's history before it is compacted, until the first change. */
  #scheduleCheck(issued: Issued): void {
    if (this.#isClosed || this.#issued !== issued) return;
    this.#cancelCheck();
    this.#cancelCheck = this.deps.clock.after(metadataLimits.kvHistoryMilliseconds / 2, () => {
      void this.#isValid(issued).then((isValid) => isValid && this.#scheduleCheck(issued));
    });
  }

  async #isValid(issued: Issued): Promise<boolean> {
    // History that is compacted or unreadable may contain any change.
    return this.deps.storeGeneration() === issued.generation && this.#hasSameRows(issued).catch(() => false);
  }

  async #hasSameRows(issued: Issued): Promise<boolean> {
    const { kv, clock, kinds } = this.deps;
    const from = issued.revision;
    const to = await currentRevision(kv);
    if (to <= from) return to === from;
    for await (const { events } of changesBetween(kv, clock, from + 1, to)) {
      if (events.some((event) => isChange(kinds, event))) return false;
    }
    issued.revision = to;
    return true;
  }
}

/** Ignores increments of the backup counter, as a fingerprint does. */
function isChange(kinds: DataKinds, event: KvEvent): boolean {
  if (event.kind === 'delete') return isBackedUp(kinds, event.key);
  const { key, version } = event.item;
  return isBackedUp(kinds, key) && (version === 1 || keyName(key) !== backupCountKey);
}
