// The rollback guard. It records, next to the blobs, the id of their metadata and its latest revision. Metadata that
// was lost, swapped or restored from an old backup lacks GC roots, so collecting by it would delete live data.

import { CairnError } from '../../base/errors.js';
import { currentRevision } from '../../meta/current-revision.js';
import type { KvStore } from '../../meta/kv.js';

export interface KnownMetadata {
  /** The cluster id. */
  readonly id: string;
  readonly revision: number;
}

/** No metadata reaches this revision. */
export const distrustedRevision: number = Number.MAX_SAFE_INTEGER;

/** Durable storage for the record. Calls must not overlap. */
export interface KnownMetadataStorage {
  read(): Promise<KnownMetadata | undefined>;
  /** `isUsual` marks a routine update, which a backend that pays for each write may skip for a while. */
  write(known: KnownMetadata, isUsual?: true): Promise<void>;
}

/** Suspends GC until `MetadataRollbackGuard.trust` is called. */
export async function distrustMetadata(storage: KnownMetadataStorage): Promise<void> {
  const known = await storage.read().catch(() => undefined);
  await storage.write({ id: known?.id ?? 'lost', revision: distrustedRevision });
}

/** `what` continues the words "the metadata". */
export function rollbackRefusal(what: string): CairnError {
  const message = `GC and eviction are suspended: the metadata ${what}, so it may lack references to live blobs. Restore the right metadata if it exists, then run \`cairn gc --trust-metadata\``;
  return new CairnError('failed_precondition', message);
}

export interface RollbackGuardDeps {
  readonly kv: Pick<KvStore, 'range'>;
  readonly id: string;
  readonly storage: KnownMetadataStorage;
}

export class MetadataRollbackGuard {
  #refusal: CairnError | undefined;
  #isRefusalRecorded = false;
  #trustCount = 0;

  constructor(private readonly deps: RollbackGuardDeps) {}

  /** Why the metadata is distrusted, as of the last `check` or `verify`; undefined if it is trusted. */
  get refusal(): CairnError | undefined {
    return this.#refusal;
  }

  /** Like `verify`, but also records the outcome durably. Calls must not overlap. */
  async check(): Promise<void> {
    const { knownId, revision } = await this.#compare();
    if (this.#refusal === undefined) return this.deps.storage.write({ id: this.deps.id, revision }, true);
    // Make the refusal permanent: the revision of rolled-back metadata would eventually overtake the recorded one.
    await this.deps.storage.write({ id: knownId, revision: distrustedRevision });
    this.#isRefusalRecorded = true;
    throw this.#refusal;
  }

  /**
   * Fails with `failed_precondition` if the metadata has another id or a lower revision than recorded, and keeps
   * failing until `trust` is called. Writes nothing, so it works on a full disk.
   */
  async verify(): Promise<void> {
    await this.#compare();
    if (this.#refusal !== undefined) throw this.#refusal;
  }

  async #compare(): Promise<{ readonly knownId: string; readonly revision: number }> {
    const trustCount = this.#trustCount;
    const known = await this.deps.storage.read();
    const revision = await currentRevision(this.deps.kv);
    if (trustCount !== this.#trustCount) return this.#compare();
    if (known !== undefined && (known.id !== this.deps.id || revision < known.revision)) {
      this.#refusal = rollbackRefusal(
        known.id === this.deps.id
          ? 'is older than the last one used with this store'
          : `does not belong to ${known.id}`,
      );
      this.#isRefusalRecorded = known.revision === distrustedRevision;
    } else if (this.#isRefusalRecorded) {
      // An operator has trusted the metadata on another node that shares the record.
      this.#refusal = undefined;
    }
    return { knownId: known?.id ?? this.deps.id, revision };
  }

  async trust(): Promise<void> {
    await this.deps.storage.write({ id: this.deps.id, revision: await currentRevision(this.deps.kv) });
    this.#refusal = undefined;
    this.#trustCount++;
  }
}
