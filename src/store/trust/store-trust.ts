// Decides whether absence is evidence. Garbage collection, eviction, the release of chunks and the pruning of backups all
// delete what nothing refers to. That is safe only while the metadata and the log have everything that the server has
// acknowledged, so each of them asks this class first.
//
//   state                 entered when                                       left when
//   trusted
//   log-lost              the local store records a loss                     an operator accepts it
//   metadata-distrusted   the metadata is older than the store's record of   an operator accepts it
//                         it, or another one; or a peer has found that
//   metadata-incomplete   the bucket has objects that the metadata lacks     `cairn rebuild` lists them
//
// A tier accepts the first two by itself, and so does a cache that has never had names (`names-mark.ts`).
//
// A server that finds the metadata rolled back writes that to its record. If other servers can delete its blobs and
// would not see it there, it also writes a row, and all of them distrust the metadata while that row exists.

import { setImmediate as nextTurn } from 'node:timers/promises';
import { CairnError, errorCode } from '../../base/errors.js';
import { currentRevision } from '../../meta/current-revision.js';
import { keyText, textKey } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import type { CheckedTables } from './checked-tables.js';
import type { KnownMetadata, KnownMetadataStorage } from './known-metadata.js';

export type TrustState = 'trusted' | 'log-lost' | 'metadata-distrusted' | 'metadata-incomplete';

/** What a backend knows of its own past. */
export type Evidence = { readonly knownMetadata: KnownMetadataStorage } & (
  | { readonly log: LogEvidence; readonly bucket?: undefined }
  | { readonly bucket: BucketEvidence; readonly log?: undefined }
);

interface LogEvidence {
  readonly loss: string | undefined;
  acceptLoss(): Promise<void>;
}

/** All servers of a bucket share one record. */
interface BucketEvidence {
  /** False while this server may run on a copy of the metadata, and so must not change the original's record. */
  readonly isCurrent: boolean;
  untilCurrent(): Promise<void>;
  readonly isMetadataIncomplete: boolean;
  throwIfMetadataIncomplete(): void;
}

export interface StoreTrustDeps {
  readonly kv: Pick<KvStore, 'get' | 'range' | 'txn'>;
  readonly clusterId: string;
  readonly nodeId: string;
  readonly evidence: Evidence;
  /** Whether the metadata is in a database that can be restored under several servers. */
  readonly isExternal: boolean;
  readonly tables: Pick<CheckedTables, 'refuseDamaged'>;
}

const rolledBackKey = textKey('retain/rolled-back');

export class StoreTrust {
  /** What this server has found, and what the row says. Both continue the words "the metadata". */
  #ownDoubt: string | undefined;
  #sharedDoubt: string | undefined;
  /** An unrecorded doubt stays in memory, because the revision of rolled-back metadata catches up. */
  #isDoubtRecorded = false;
  /** A process writes the row once, so that it does not undo an operator's decision on another server. */
  #hasWrittenRow = false;
  #acceptsCount = 0;

  constructor(private readonly deps: StoreTrustDeps) {}

  /** The first state that applies. That of the metadata is as of the last `check`, `verify` or `refresh`. */
  get state(): TrustState {
    if (this.loss !== undefined) return 'log-lost';
    if (this.metadataDoubt !== undefined) return 'metadata-distrusted';
    return this.deps.evidence.bucket?.isMetadataIncomplete ? 'metadata-incomplete' : 'trusted';
  }

  /** How the log has lost records. */
  get loss(): string | undefined {
    return this.deps.evidence.log?.loss;
  }

  /** Why the metadata is distrusted. Continues the words "the metadata". */
  get metadataDoubt(): string | undefined {
    return this.#ownDoubt ?? this.#sharedDoubt;
  }

  /** The error for a deletion, while there is something that an operator must accept. */
  get refusal(): CairnError | undefined {
    const { loss, metadataDoubt } = this;
    if (loss === undefined && metadataDoubt === undefined) return undefined;
    const why =
      loss === undefined
        ? `the metadata ${metadataDoubt}, so it may lack references to live blobs. Restore the right metadata if it exists, then run \`cairn gc --trust-metadata\``
        : `the log has lost records (${loss}). Put its files back or restore the missing blobs, then run \`cairn gc --accept-loss\``;
    return new CairnError('failed_precondition', `GC and eviction are suspended: ${why}`);
  }

  /** Whether this server has noticed a rollback that another server's running scan may not know of. */
  get vetoesDeletes(): boolean {
    return this.#hasPeerRecords && this.#ownDoubt !== undefined;
  }

  /** Whether each server has its own record. One that is new, or was down since before the backup, notices no restore. */
  get #hasPeerRecords(): boolean {
    return this.deps.isExternal && this.deps.evidence.bucket === undefined;
  }

  get #usesRow(): boolean {
    return this.deps.isExternal || this.deps.evidence.bucket !== undefined;
  }

  /** Throws unless the state is `trusted` and the metadata is intact. Writes nothing, so it works on a full disk. */
  async verify(): Promise<void> {
    await this.#refuseUnreadable(nextTurn);
    await this.#compare();
    this.refuseDeletes();
  }

  /** Like `verify`, but also records the outcome. A long check awaits `pause` periodically. Calls must not overlap. */
  async check(pause: () => Promise<void>): Promise<void> {
    await this.#refuseUnreadable(pause);
    // A full disk must not stop the GC that would free it. The earlier record stays, and a doubt stays in memory.
    await this.record().catch(async (error: unknown) => {
      if (errorCode(error) !== 'no_space') throw error;
      await this.#compare();
    });
    this.refuseDeletes();
  }

  /** Throws the `refusal`, if there is one. */
  refuseDeletes(): void {
    const { refusal } = this;
    if (refusal !== undefined) throw refusal;
  }

  /** Learns what other servers have found or accepted, if they can matter to this reader. Never rejects. */
  async refresh(reader: 'deletion' | 'operator' | 'probe'): Promise<void> {
    const { bucket } = this.deps.evidence;
    const mayBeStale = reader === 'deletion' ? this.#hasPeerRecords : reader === 'operator' && bucket !== undefined;
    if (mayBeStale || this.metadataDoubt !== undefined) await this.verify().catch(() => {});
  }

  /** Compares the metadata with the record, and writes its revision or the distrust there. */
  async record(): Promise<void> {
    const { kv, clusterId: id, nodeId, evidence } = this.deps;
    const { knownMetadata, bucket } = evidence;
    const { known, revision } = await this.#compare();
    if (this.#ownDoubt === undefined) {
      // An unverified server can skip this: the generation that it begins once verified fences off older metadata.
      const mayAdvance = bucket === undefined || (bucket.isCurrent && this.#sharedDoubt === undefined);
      if (mayAdvance) await knownMetadata.advance({ id, revision });
      return;
    }
    let isInRecord = known?.revision === 'distrusted';
    try {
      if (isInRecord || bucket?.isCurrent === false) return;
      await knownMetadata.write({ id: known?.id ?? id, revision: 'distrusted' });
      isInRecord = true;
      this.#isDoubtRecorded = true;
    } finally {
      const peersNeedRow = bucket === undefined ? this.#hasPeerRecords : !isInRecord;
      if (peersNeedRow && !this.#hasWrittenRow) {
        await kv.txn({ success: [{ kind: 'put', key: rolledBackKey, value: textKey(nodeId) }] });
        this.#hasWrittenRow = true;
        this.#isDoubtRecorded ||= bucket !== undefined;
      }
    }
  }

  /** An operator's decision that the current metadata is the right one. */
  async acceptMetadata(): Promise<void> {
    const { kv, clusterId: id, evidence } = this.deps;
    await evidence.bucket?.untilCurrent();
    await evidence.knownMetadata.write({ id, revision: await currentRevision(kv) });
    if (this.#usesRow) await kv.txn({ success: [{ kind: 'delete', range: { start: rolledBackKey } }] });
    this.#forgetOwnDoubt();
    this.#sharedDoubt = undefined;
    this.#acceptsCount++;
  }

  /** An operator's decision that the lost records will not come back. */
  async acceptLoss(): Promise<void> {
    await this.deps.evidence.log?.acceptLoss();
  }

  async #refuseUnreadable(pause: () => Promise<void>): Promise<void> {
    // A GC root in a damaged table is invisible, so the collector would delete its blobs.
    await this.deps.tables.refuseDamaged(pause);
    this.deps.evidence.bucket?.throwIfMetadataIncomplete();
  }

  async #compare(): Promise<{ readonly known: KnownMetadata | undefined; readonly revision: number }> {
    const { kv, clusterId, evidence } = this.deps;
    const acceptsCount = this.#acceptsCount;
    // The row comes first, because another server's `acceptMetadata` deletes it last.
    const row = this.#usesRow ? await kv.get(rolledBackKey) : undefined;
    const known = await evidence.knownMetadata.read().catch((error: unknown) => {
      if (errorCode(error) !== 'corrupt') throw error;
      this.#ownDoubt = "cannot be compared with the store's record of it, which is damaged";
      this.#isDoubtRecorded = true;
      throw this.refusal;
    });
    const revision = await currentRevision(kv);
    if (acceptsCount !== this.#acceptsCount) return this.#compare();
    this.#sharedDoubt = row && `was rolled back or replaced since ${keyText(row.value)} last used it`;
    const doubt = known && doubtAbout(known, clusterId, revision);
    if (doubt !== undefined) {
      this.#ownDoubt = doubt;
      this.#isDoubtRecorded = known?.revision === 'distrusted' || (evidence.bucket !== undefined && row !== undefined);
    } else if (this.#isDoubtRecorded) this.#forgetOwnDoubt();
    return { known, revision };
  }

  #forgetOwnDoubt(): void {
    this.#ownDoubt = undefined;
    this.#isDoubtRecorded = false;
    this.#hasWrittenRow = false;
  }
}

function doubtAbout(known: KnownMetadata, clusterId: string, revision: number): string | undefined {
  if (known.id !== clusterId) return `does not belong to ${known.id}`;
  const isOlder = known.revision === 'distrusted' || revision < known.revision;
  return isOlder ? 'is older than the last one used with this store' : undefined;
}
