// Keeps a size limit from evicting blobs that clients have stored for good. A server with neither a limit nor a gateway
// marks its store as permanent. A server with a limit starts on such a store only if it has no standalone blobs, or the
// operator allows their eviction, and it then removes the mark.
//
// A disk has its own mark, because a node sees only its own blobs before it joins. That of a bucket is in the metadata.

import { join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { nodeFileSystem as fs } from '../../lib/log/node-file-system.js';
import { textKey } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import { standalonePages } from '../../store/gc/standalone-pages.js';
import type { ServerConfig } from '../config/config.js';
import type { Runtime } from '../config/runtime.js';

export interface PermanentBlobsDeps extends Pick<Runtime, 'logger'> {
  readonly config: Pick<ServerConfig, 'data' | 'bucket' | 'cache' | 'gateways'>;
  readonly kv: Pick<KvStore, 'get' | 'txn'>;
  /** The blobs that this server would evict. */
  readonly store: Pick<BlobStore, 'list'>;
}

/** Changes are durable when they resolve. */
interface Mark {
  isSet(): Promise<boolean>;
  set(): Promise<unknown>;
  clear(): Promise<unknown>;
}

/** Call this at a start, before anything evicts. Throws `failed_precondition` if the server must not start. */
export async function guardPermanentBlobs({ config, kv, store, logger }: PermanentBlobsDeps): Promise<void> {
  const { cache, gateways } = config;
  const mark = config.bucket === undefined ? markFile(config.data) : markRow(kv);
  if (cache === undefined) {
    if (gateways.length > 0 || (await mark.isSet())) return;
    // A server on a full disk must still start.
    await mark.set().catch((err: unknown) => logger.warn({ err }, 'marking the store as permanent failed'));
    return;
  }
  if (!(await mark.isSet())) return;
  let count = 0;
  if (!cache.evictsExisting) for await (const page of standalonePages(store)) count += page.length;
  if (count > 0) {
    const blobs = count === 1 ? '1 blob that was' : `${count} blobs that were`;
    const other = config.bucket === undefined ? 'use another --data' : 'limit only the local disk with --cache-size';
    throw new CairnError(
      'failed_precondition',
      `this store has ${blobs} stored for good, which a cache deletes: ${other}, or pass --evict-existing once`,
    );
  }
  await mark.clear();
}

function markFile(data: string): Mark {
  const name = 'permanent';
  return {
    isSet: async () => (await fs.list(data)).includes(name),
    async set() {
      await (await fs.create(join(data, name))).close();
      await fs.syncDirectory(data);
    },
    clear: () => fs.remove(join(data, name)).then(() => fs.syncDirectory(data)),
  };
}

function markRow(kv: PermanentBlobsDeps['kv']): Mark {
  const key = textKey('retain/permanent');
  return {
    isSet: async () => (await kv.get(key)) !== undefined,
    set: () => kv.txn({ success: [{ kind: 'put', key, value: new Uint8Array(0) }] }),
    clear: () => kv.txn({ success: [{ kind: 'delete', range: { start: key } }] }),
  };
}
