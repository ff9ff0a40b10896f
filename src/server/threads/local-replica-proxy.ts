// `LocalReplica` as a worker uses it. The worker reads and spools blobs itself, but the main thread admits each write, because
// only it knows whether anti-entropy or a deletion is working on the same blobs.

import type { BlobHash } from '../../base/digest.js';
import type { CairnError } from '../../base/errors.js';
import type {
  BlobSource,
  BlobStat,
  BlobStore,
  DeleteOptions,
  NamedBlob,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../base/store/blob-store.js';
import { ForwardingStore } from '../../base/store/forwarding-store.js';
import type { KeyRecordStore } from '../../base/store/key-record-store.js';
import type { ReplicaStatOptions, ReplicaStore } from '../../base/store/replica-store.js';
import { replicaBase } from '../../store/eviction/durable-lease-store.js';
import type { Leases } from '../../store/eviction/leases.js';
import type { NodeKeyRecords } from '../../store/replicated/key-records/node-key-records.js';
import { writeAdmitted } from '../../store/replicated/quorum/deferred-blobs.js';
import type { BegunWrite, LocalReplica } from '../../store/replicated/replica/local-replica.js';
import type { Channel, Notifier, Remote } from './channel.js';
import type { SharedNumbers } from './shared-numbers.js';

export interface ReplicaService extends Pick<ReplicaStore, 'stat' | 'delete'> {
  beginWrite(blobs: readonly BlobHash[] | undefined): Promise<Pick<BegunWrite, 'admitted'> & { readonly id: number }>;
  /** `written` is undefined if the write failed. */
  endWrite(id: number, written: readonly BlobHash[] | undefined): void;
}

/** `exited` aborts when the worker has died; its writes then end as failed. */
export function replicaService(
  replica: Pick<LocalReplica, 'beginWrite' | 'stat' | 'delete'>,
  exited: AbortSignal,
): ReplicaService {
  const writes = new Map<number, BegunWrite['end']>();
  exited.addEventListener('abort', () => {
    for (const end of writes.values()) end();
  });
  let nextId = 0;
  return {
    async beginWrite(blobs) {
      const id = nextId++;
      const { admitted, end } = await replica.beginWrite(blobs);
      if (exited.aborted) end();
      else writes.set(id, end);
      return { id, admitted };
    },
    endWrite(id, written) {
      writes.get(id)?.(written);
      writes.delete(id);
    },
    stat: (...args) => replica.stat(...args),
    delete: (...args) => replica.delete(...args),
  };
}

/** The local replica of the key records. The worker reads them from `disk`. */
export function replicaKeyRecordsProxy(disk: KeyRecordStore, mainThread: Remote<NodeKeyRecords>): NodeKeyRecords {
  const { mergeNotes, listNotes, findCacheKeys } = mainThread;
  return { readNotes: (keys) => disk.read(keys), mergeNotes, listNotes, findCacheKeys };
}

export class LocalReplicaProxy extends ForwardingStore {
  readonly #remote: Remote<ReplicaService>;
  readonly #notify: Notifier<ReplicaService>;
  readonly #numbers: SharedNumbers;

  constructor(
    store: BlobStore,
    channel: Channel<unknown, { replica: ReplicaService }>,
    numbers: SharedNumbers,
    leases: Leases | undefined,
  ) {
    super(replicaBase(store, leases));
    this.#remote = channel.proxy('replica');
    this.#notify = channel.notifier('replica');
    this.#numbers = numbers;
  }

  override async stat(
    hashes: readonly BlobHash[],
    options: ReplicaStatOptions = {},
  ): Promise<(BlobStat | undefined)[]> {
    const { pendingDeletes } = this.#numbers;
    const { intent, withoutChunks, reliedOn } = options;
    const stats = await super.stat(hashes, options);
    if (intent !== 'hold' && !reliedOn) return stats;
    const found = stats.flatMap((stat, at) => (stat === undefined ? [] : [at]));
    const present = found.map((at) => hashes[at]!);
    // A deletion that is prepared after this check sees the caller's lease or hold. An earlier one may just have ended.
    const isDeleting = present.length > 0 && Atomics.load(pendingDeletes, 0) !== 0;
    const confirmed = await (isDeleting
      ? this.#remote.stat(present, options)
      : super.stat(present, { intent, withoutChunks }));
    for (const [i, at] of found.entries()) stats[at] = confirmed[i];
    return stats;
  }

  override write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    const { expect } = options;
    const blobs = expect?.size === undefined ? undefined : [expect.hash];
    return this.#admitted(blobs, () => super.write(source, options));
  }

  override writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    const hashes = blobs.map(({ digest }) => digest.hash);
    const write = (batch: readonly NamedBlob[]) => super.writeMany(batch, options);
    return this.#admitted(hashes, (admitted) => writeAdmitted(blobs, admitted, write));
  }

  async #admitted<T extends WriteResult | readonly unknown[]>(
    blobs: readonly BlobHash[] | undefined,
    write: (admitted: readonly number[]) => Promise<T>,
  ): Promise<T> {
    const { id, admitted } = await this.#remote.beginWrite(blobs);
    let written: BlobHash[] | undefined;
    try {
      const result = await write(admitted);
      written = 'digest' in result ? [result.digest.hash] : [];
      return result;
    } finally {
      this.#notify.endWrite(id, written);
    }
  }

  override delete(hashes: readonly BlobHash[], options?: DeleteOptions): Promise<boolean[]> {
    return this.#remote.delete(hashes, options);
  }
}
