// Serves one worker's calls to a bucket's store, and tracks what the worker holds, so that its death leaks nothing.

import { CairnError } from '../../../base/errors.js';
import { TransientMap } from '../../../base/memory/transient-map.js';
import { onlyResult } from '../../../base/store/blob-result.js';
import type { BlobStore } from '../../../base/store/blob-store.js';
import type { KeyRecordStore } from '../../../base/store/key-record-store.js';
import type { FileSystem } from '../../../lib/log/file-system.js';
import type { BlobUses } from '../../cas/encoding/blob-uses.js';
import type { DamageReporter } from '../../cas/files/blob-handles.js';
import type { TemporaryFiles } from '../../cas/files/temporary-files.js';
import type { CommonCalls } from '../../cas/main-thread-store.js';
import { takeOver, untilStored } from '../../cas/serve-threads.js';
import { firstExtentOf, recordExtent } from '../blob-reader.js';
import type { ObjectCache } from '../read-cache/object-cache.js';
import type { SessionStore } from '../session-store.js';
import type { BucketCalls, SharedBucket } from './bucket-calls.js';

export interface ShareBucketDeps {
  readonly store: BlobStore;
  readonly keyRecords: KeyRecordStore;
  readonly uses: Pick<BlobUses, 'touch'>;
  readonly cache: ObjectCache;
  readonly fs: FileSystem;
  readonly directory: string;
  readonly temporary: TemporaryFiles;
  readonly temporaryPrefix: string;
  /** Waits for a session, if there is none. */
  readonly inSession: <T>(work: (session: SessionStore) => Promise<T>) => Promise<T>;
}

export interface BucketShare {
  readonly deps: SharedBucket;
  readonly mainThread: CommonCalls;
  readonly bucket: BucketCalls;
  /** Call it when the worker has died. Releases what it held, and removes its temporary files. */
  end(): Promise<void>;
}

export function shareBucket(deps: ShareBucketDeps): BucketShare {
  const { cache, directory, temporary, temporaryPrefix } = deps;
  const held = new HeldResources();
  return {
    deps: { directory, temporaryPrefix, durability: 'disk', syncsSpools: false, cache: cache.shared },
    mainThread: commonCalls(deps),
    bucket: bucketCalls(deps, held),
    end() {
      held.end();
      // A commit in flight has its file open, or fails before it has changed anything.
      return temporary.removeWithPrefix(temporaryPrefix);
    },
  };
}

function commonCalls({ store, keyRecords, fs, inSession }: ShareBucketDeps): CommonCalls {
  return {
    async commitLarge(digest, path, form, options = {}) {
      try {
        return await inSession(async ({ committer }) =>
          onlyResult(await committer.commit([await takeOver(fs, digest, path, form)], options)),
        );
      } catch (error) {
        // Without a session, nothing has taken the file over.
        await fs.remove(path).catch(() => {});
        throw error;
      }
    },
    commitMany: (blobs, options) => store.writeMany(blobs, { ...options, areVerified: true }),
    stored: (hash, signal) =>
      inSession(async ({ committer }) => {
        const stored = await untilStored(committer, hash, signal);
        // `existed` grants the blob's lease.
        return stored && committer.existed(stored).digest;
      }),
    delete: (hashes, options) => store.delete(hashes, options),
    list: (options) => store.list(options),
    usage: () => store.usage(),
    writeKeyRecords: (batch) => keyRecords.write(batch),
    keyRecordWritten: (key, signal) => keyRecords.written(key, signal),
  };
}

function bucketCalls({ store, keyRecords, uses, cache, inSession }: ShareBucketDeps, held: HeldResources): BucketCalls {
  const lend: BucketCalls['lend'] = async (id, extent, recordEnd) => {
    const loan = await cache.lend(extent, recordEnd);
    held.add(id, loan);
    return loan.pieces;
  };
  return {
    stat: (hashes, options) => store.stat(hashes, options),
    open(id, loanId, hash, isChunk) {
      if (!isChunk) uses.touch(hash);
      return inSession((session) =>
        session.openWith(hash, undefined, isChunk ? undefined : 'read', async (record) => {
          const { object, row } = record.location;
          const pieces = await lend(loanId, firstExtentOf(record.location), recordExtent(record.location).end);
          held.add(id, record);
          return { object: { name: object.name, bytes: object.bytes }, row, pieces };
        }),
      );
    },
    checkRecord: (hash) => inSession(async (session) => (await session.openStored(hash))?.close()),
    async damaged(id, code, message) {
      const cause = new CairnError(code, message);
      // A reader may close its handle while a read is in flight.
      throw (await held.get(id)?.damaged?.(cause)) ?? cause;
    },
    findRecords: (hashes) => inSession((session) => session.findRecords(hashes)),
    lend,
    async prefetch(id, extent) {
      const pins = cache.prefetch(extent);
      held.add(id, {
        release() {
          for (const pin of pins) pin.release();
        },
      });
      await Promise.all(pins.map(({ settled }) => settled));
    },
    forget: (name) => cache.forget(name),
    release: (id) => held.release(id),
    readKeyRecords: (keys, options) => keyRecords.read(keys, options),
    keepKeyRecords: (batch) => keyRecords.keep(batch),
  };
}

interface Resource {
  release(): void;
  /** Only an open record has this. */
  readonly damaged?: DamageReporter;
}

class HeldResources {
  readonly #byId = new TransientMap<Resource>();
  #hasEnded = false;

  add(id: number, resource: Resource): void {
    // A call can outlast its worker.
    if (this.#hasEnded) resource.release();
    else this.#byId.set(id, resource);
  }

  get(id: number): Resource | undefined {
    return this.#byId.get(id);
  }

  release(id: number): void {
    this.#byId.get(id)?.release();
    this.#byId.delete(id);
  }

  end(): void {
    this.#hasEnded = true;
    for (const resource of this.#byId.values()) resource.release();
    this.#byId.clear();
  }
}
