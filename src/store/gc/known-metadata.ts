// Remembers beside the store which metadata its parts belong to, and how far that had come. Metadata that was lost, mixed up with
// another, or restored from an old backup does not name all that is needed: what it does not name must not be collected.

import { CairnError } from '../../base/errors.js';
import { currentRevision } from '../../meta/current-revision.js';
import type { KvStore } from '../../meta/kv.js';

export interface KnownMetadata {
  /** Of the cluster whose metadata it is. */
  readonly id: string;
  readonly revision: number;
}

/** Where it is remembered. One call at a time. */
export interface KnownMetadataStorage {
  /** Undefined before the first `write`. */
  read(): Promise<KnownMetadata | undefined>;
  /** `isUsual`: it says nothing new, so that a place where writes cost money may pass over it for a while. */
  write(known: KnownMetadata, isUsual?: true): Promise<void>;
}

/** Has nothing be collected from now on, until `MetadataRollbackGuard.trust` is called. */
export async function distrustMetadata(place: KnownMetadataStorage): Promise<void> {
  const known = await place.read().catch(() => undefined);
  await place.write({ id: known?.id ?? 'lost', revision: Number.MAX_SAFE_INTEGER });
}

export class MetadataRollbackGuard {
  readonly #kv: Pick<KvStore, 'range'>;
  readonly #id: string;
  readonly #place: KnownMetadataStorage;
  #refusal: CairnError | undefined;
  #isRefusalRecorded = false;
  #trustCount = 0;

  constructor(deps: {
    readonly kv: Pick<KvStore, 'range'>;
    readonly id: string;
    readonly place: KnownMetadataStorage;
  }) {
    this.#kv = deps.kv;
    this.#id = deps.id;
    this.#place = deps.place;
  }

  /** Why the metadata is not trusted, as of the last `check` or `verify`; undefined if it is. */
  get refusal(): CairnError | undefined {
    return this.#refusal;
  }

  /** Like `verify`, and records the outcome durably. One call at a time. */
  async check(): Promise<void> {
    const { knownId, revision } = await this.#compare();
    if (this.#refusal === undefined) return this.#place.write({ id: this.#id, revision }, true);
    // Older metadata grows, and would in time look like that which was here before.
    await this.#place.write({ id: knownId, revision: Number.MAX_SAFE_INTEGER });
    this.#isRefusalRecorded = true;
    throw this.#refusal;
  }

  /**
   * Fails with `failed_precondition` for other metadata than the last time, or older; and from then on until `trust` is called. Writes
   * nothing, so it works on a full disk.
   */
  async verify(): Promise<void> {
    await this.#compare();
    if (this.#refusal !== undefined) throw this.#refusal;
  }

  async #compare(): Promise<{ readonly knownId: string; readonly revision: number }> {
    const trustCount = this.#trustCount;
    const known = await this.#place.read();
    const revision = await currentRevision(this.#kv);
    if (trustCount !== this.#trustCount) return this.#compare();
    if (known !== undefined && (known.id !== this.#id || revision < known.revision)) {
      const what = known.id === this.#id ? 'is older than what was here before' : `is not that of ${known.id}`;
      const message = `nothing is collected or evicted: the metadata ${what}, so it may not name all that is needed. Put the right metadata back if it exists, then run \`cairn gc --trust-metadata\``;
      this.#refusal = new CairnError('failed_precondition', message);
      this.#isRefusalRecorded = known.revision === Number.MAX_SAFE_INTEGER;
    } else if (this.#isRefusalRecorded) {
      // Another node that shares the record was told to trust the metadata.
      this.#refusal = undefined;
    }
    return { knownId: known?.id ?? this.#id, revision };
  }

  /** From now on this is the metadata that counts. */
  async trust(): Promise<void> {
    await this.#place.write({ id: this.#id, revision: await currentRevision(this.#kv) });
    this.#refusal = undefined;
    this.#trustCount++;
  }
}
