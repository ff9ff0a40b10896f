// This node's own store in a cluster, as a worker uses it: the worker reads and spools blobs by itself, and has the owner's thread admit
// each write, since that may be comparing its blobs with those of other nodes, or deleting some. See `LocalReplica`.

import type {
  BlobSource,
  BlobStat,
  DeleteOptions,
  NamedBlob,
  WriteManyOptions,
  WriteOptions,
  WriteResult,
} from '../../base/blob-store.js';
import { type BlobHash, toHash } from '../../base/digest.js';
import type { CairnError } from '../../base/errors.js';
import { ForwardingStore } from '../../base/forwarding-store.js';
import type { ReplicaStatOptions } from '../../base/replica-store.js';
import type { SharedStore } from '../../store/cas/shared-store.js';
import { Leases, type SharedLeases } from '../../store/gc/leases.js';
import { writeAdmitted } from '../../store/replicated/quorum/deferred-blobs.js';
import type { BegunWrite, LocalReplica } from '../../store/replicated/replica/local-replica.js';
import type { Handlers, ThreadLink } from './channel.js';

/** See `SharedNumbers`. */
export interface OwnStoreNumbers {
  readonly sweeps: Int32Array;
  readonly leases: SharedLeases | undefined;
}

/** As `BegunWrite`, between threads. */
interface AdmittedWrite extends Pick<BegunWrite, 'admitted'> {
  readonly id: number;
}

/** Serves the worker's requests from this store. `gone` aborts when the worker has died; its writes then end as failed. */
export function ownStoreHandlers(
  own: Pick<LocalReplica, 'beginWrite' | 'stat' | 'delete'>,
  gone: AbortSignal,
): Handlers {
  const writes = new Map<number, BegunWrite['end']>();
  gone.addEventListener('abort', () => {
    for (const end of writes.values()) end();
  });
  let nextId = 0;
  return {
    async ownWriteBegins(blobs: BlobHash[] | undefined): Promise<AdmittedWrite> {
      const id = nextId++;
      const { admitted, end } = await own.beginWrite(blobs);
      if (gone.aborted) end();
      else writes.set(id, end);
      return { id, admitted };
    },
    ownWriteEnds({ id, written }: { id: number; written: BlobHash[] | undefined }) {
      writes.get(id)?.(written);
      writes.delete(id);
    },
    ownStat: ({ hashes, options }: { hashes: BlobHash[]; options: ReplicaStatOptions }) => own.stat(hashes, options),
    ownDelete: ({ hashes, options }: { hashes: BlobHash[]; options: DeleteOptions }) => own.delete(hashes, options),
  };
}

export class LocalReplicaProxy extends ForwardingStore {
  readonly #owner: ThreadLink;
  readonly #numbers: OwnStoreNumbers;

  constructor(store: SharedStore, owner: ThreadLink, numbers: OwnStoreNumbers) {
    super(store);
    this.#owner = owner;
    this.#numbers = numbers;
  }

  override async stat(
    hashes: readonly BlobHash[],
    options: ReplicaStatOptions = {},
  ): Promise<(BlobStat | undefined)[]> {
    const { sweeps, leases } = this.#numbers;
    if (options.reliedOn && leases !== undefined) new Leases(leases).give(hashes);
    const stats = await super.stat(hashes, options);
    // A sweep that begins after this look sees what the caller was promised, or holds.
    if (!(options.intent === 'hold' || options.reliedOn) || Atomics.load(sweeps, 0) === 0) return stats;
    const found = stats.flatMap((stat, at) => (stat === undefined ? [] : [at]));
    const asked = found.map((at) => ownHash(hashes[at]!));
    const answers = await this.#owner.ask<(BlobStat | undefined)[]>('ownStat', { hashes: asked, options });
    for (const [i, at] of found.entries()) stats[at] = answers[i];
    return stats;
  }

  override write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    const { expect } = options;
    const blobs = expect?.size === undefined ? undefined : [expect.hash];
    return this.#admitted(blobs, () => super.write(source, options));
  }

  override writeMany(blobs: readonly NamedBlob[], options?: WriteManyOptions): Promise<(WriteResult | CairnError)[]> {
    const hashes = blobs.map(({ digest }) => digest.hash);
    const write = (some: readonly NamedBlob[]) => super.writeMany(some, options);
    return this.#admitted(hashes, (admitted) => writeAdmitted(blobs, admitted, write));
  }

  async #admitted<T extends WriteResult | readonly unknown[]>(
    blobs: readonly BlobHash[] | undefined,
    write: (admitted: readonly number[]) => Promise<T>,
  ): Promise<T> {
    const { id, admitted } = await this.#owner.ask<AdmittedWrite>('ownWriteBegins', blobs?.map(ownHash));
    let written: BlobHash[] | undefined;
    try {
      const result = await write(admitted);
      written = 'digest' in result ? [ownHash(result.digest.hash)] : [];
      return result;
    } finally {
      this.#owner.tell('ownWriteEnds', { id, written });
    }
  }

  override delete(hashes: readonly BlobHash[], options: DeleteOptions = {}): Promise<boolean[]> {
    return this.#owner.ask('ownDelete', { hashes: hashes.map(ownHash), options });
  }
}

/** A copy in a buffer of its own, since a message carries the whole buffer behind a view. */
export function ownHash(hash: BlobHash): BlobHash {
  return toHash(new Uint8Array(hash));
}
