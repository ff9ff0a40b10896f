// A loopback server over an in-memory store that counts open handles, for protocol tests.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { BlobHash } from '../../../src/base/digest.js';
import type { ByteRange } from '../../../src/base/range.js';
import type {
  BlobHandle,
  BlobSource,
  BlobStore,
  WriteOptions,
  WriteResult,
} from '../../../src/base/store/blob-store.js';
import { type ServerConfig, serverConfig } from '../../../src/server/config/config.js';
import { memoryStorage } from '../stores/memory-storage.js';
import { MemoryStore } from '../stores/memory-store.js';
import { type DrivenServer, startDrivenServer } from './driven-server.js';
import { serverDefaults } from './server-defaults.js';

/** Counts open handles. Tests can delay reads, or make them fail. */
export class WatchedStore extends MemoryStore {
  openHandles = 0;
  writesBegun = 0;
  /** Reads that were still in flight when their handle was closed. */
  misuses = 0;
  /** Called with the range and the blob of each read. */
  onRead: (range: ByteRange, hash: BlobHash) => void = () => {};
  /** Called before each read. */
  beforeRead: () => Promise<void> | void = () => {};

  override write(source: BlobSource, options?: WriteOptions): Promise<WriteResult> {
    this.writesBegun++;
    return super.write(source, options);
  }

  override async open(hash: BlobHash): Promise<BlobHandle | undefined> {
    const handle = await super.open(hash);
    if (handle === undefined) return undefined;
    this.openHandles++;
    let open = true;
    return {
      digest: handle.digest,
      localPath: handle.localPath,
      read: async (range) => {
        this.onRead(range, hash);
        await this.beforeRead();
        if (!open) this.misuses++;
        return handle.read(range);
      },
      close: async () => {
        if (open) this.openHandles--;
        open = false;
        await handle.close();
      },
    };
  }
}

export interface Served {
  readonly server: DrivenServer;
  readonly url: string;
  readonly port: number;
}

/** Starts a silent server over the store, or over its data directory, on a free port of 127.0.0.1. */
export async function serve(store: BlobStore | undefined, settings: Partial<ServerConfig> = {}): Promise<Served> {
  const listen = [{ protocol: 'all' as const, host: '127.0.0.1', port: 0 }];
  const workers = store || settings.upstream ? 0 : serverDefaults.workers;
  const config = serverConfig({
    ...serverDefaults,
    listen,
    workers,
    logLevel: 'silent',
    drainMilliseconds: 0,
    ...settings,
  });
  const server = await (store === undefined ? startDrivenServer(config) : startOver(store, config));
  const url = server.listeners[0]!.url;
  return { server, url, port: Number(new URL(url).port) };
}

/** The server's own files, such as unfinished uploads, are in a temporary directory until it is closed. */
async function startOver(store: BlobStore, config: ServerConfig): Promise<DrivenServer> {
  const data = await mkdtemp(join(tmpdir(), 'cairn-served-'));
  const remove = () => rm(data, { recursive: true, force: true });
  try {
    const server = await startDrivenServer({ ...config, data }, memoryStorage(store));
    let closing: Promise<void> | undefined;
    return { ...server, close: () => (closing ??= server.close().finally(remove)) };
  } catch (error) {
    await remove();
    throw error;
  }
}
