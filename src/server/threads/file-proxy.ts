// Files across the thread channel. The main thread looks up a version and holds it against GC, while the worker reads its
// chunks directly.

import { once } from 'node:events';
import { type BlobHash, type Digest, hashKey, hashOfKey } from '../../base/digest.js';
import { TransientMap } from '../../base/memory/transient-map.js';
import type { FileDigests } from '../../names/file/file-digests.js';
import { type FileInfo, manifestOfFile } from '../../names/file/file-info.js';
import type { NamedFiles } from '../../names/file/named-files.js';
import { type OpenFileDeps, openFile } from '../../names/file/open-file.js';
import { cachedLookup, keyedBy, type LookupCacheDeps } from './cached-lookup.js';
import type { Channel } from './channel.js';
import { receivedCondition, type SentCondition, sentCondition } from './sent-condition.js';

type Listings = Pick<NamedFiles, 'listAfter' | 'folder'>;

interface Digests {
  readonly digests: Pick<FileDigests, 'ofIntact'>;
}

export type SharedFiles = Listings &
  Digests &
  Pick<NamedFiles, 'find' | 'findByName' | 'hold' | 'deleteByName' | 'deleteVersion'>;

/** Hashes cross the channel as `hashKey` strings, because each typed array costs a buffer on both sides. */
export type SentInfo = Omit<FileInfo, 'manifest'> & { readonly manifest: string };

export interface FilesService extends Listings {
  find(fileId: string, version: number | undefined): Promise<SentInfo>;
  findByName(name: string): Promise<SentInfo | undefined>;
  digestOf(info: SentInfo, signal?: AbortSignal): Promise<Digest | undefined>;
  /** Holds the manifest until `release` is called with the same id. */
  hold(id: number, root: string): void;
  release(id: number): void;
  /** Releases all holds when the signal aborts, as it does when the worker exits. A signal for each hold costs too much. */
  releaseAllOn(signal: AbortSignal): Promise<void>;
  deleteByName(name: string, when: SentCondition, purges: boolean | undefined): Promise<void>;
  deleteVersion(name: string, version: number, when: SentCondition): Promise<void>;
}

/** Serves one worker. */
export function filesService(files: SharedFiles): FilesService {
  const releases = new TransientMap<() => void>();
  return {
    find: async (fileId, version) => sentInfo((await files.find(fileId, { version })).info),
    async findByName(name) {
      const info = await files.findByName(name);
      return info && sentInfo(info);
    },
    listAfter: (request) => files.listAfter(request),
    folder: (request) => files.folder(request),
    digestOf: (info, signal) => files.digests.ofIntact(receivedInfo(info), signal),
    hold: (id, root) => releases.set(id, files.hold(hashOfKey(root))),
    release(id) {
      releases.get(id)?.();
      releases.delete(id);
    },
    async releaseAllOn(signal) {
      await once(signal, 'abort');
      for (const release of releases.values()) release();
      releases.clear();
    },
    deleteByName: (name, when, purges) => files.deleteByName(name, receivedCondition(when), purges),
    deleteVersion: (name, version, when) => files.deleteVersion(name, version, receivedCondition(when)),
  };
}

/** Shared by all proxies of this thread, since they call the same service. */
let holdsCount = 0;

export function filesProxy(
  channel: Pick<Channel<unknown, { files: FilesService }>, 'proxy' | 'coalesce'>,
  deps: Pick<OpenFileDeps, 'store' | 'budget' | 'clock'>,
  names: LookupCacheDeps,
): Listings &
  Digests &
  Pick<NamedFiles, 'findByName' | 'open' | 'openVersion' | 'deleteByName' | 'deleteVersion'> &
  Pick<OpenFileDeps, 'hold'> {
  const remote = channel.proxy('files');
  const [find, findByName] = [channel.coalesce(remote.find), channel.coalesce(remote.findByName)];
  const findVersion = cachedLookup(
    keyedBy(names, (key) => parseVersionKey(key)[0]),
    async (key) => receivedInfo(await find(...parseVersionKey(key))),
  );
  // These calls fail only when the server stops.
  const ignore = () => {};
  let hasHeld = false;
  const hold = (root: BlobHash) => {
    const id = holdsCount++;
    if (!hasHeld) remote.releaseAllOn(new AbortController().signal).catch(ignore);
    hasHeld = true;
    remote.hold(id, hashKey(root)).catch(ignore);
    return () => void remote.release(id).catch(ignore);
  };
  const openDeps = { ...deps, hold };
  const openVersion = (info: FileInfo) => openFile({ info, manifest: manifestOfFile(info) }, openDeps);
  return {
    openVersion,
    hold,
    open: async (fileId, { version } = {}) => openVersion(await findVersion(`${version ?? ''}/${fileId}`)),
    findByName: cachedLookup(names, async (name) => {
      const info = await findByName(name);
      return info && receivedInfo(info);
    }),
    listAfter: remote.listAfter,
    folder: remote.folder,
    digests: { ofIntact: (info, signal) => remote.digestOf(sentInfo(info), signal) },
    deleteByName: (name, when, purges) => remote.deleteByName(name, sentCondition(when), purges),
    deleteVersion: (name, version, when) => remote.deleteVersion(name, version, sentCondition(when)),
  };
}

function parseVersionKey(key: string): [fileId: string, version: number | undefined] {
  const slash = key.indexOf('/');
  return [key.slice(slash + 1), slash === 0 ? undefined : Number(key.slice(0, slash))];
}

export function sentInfo(info: FileInfo): SentInfo {
  return { ...info, manifest: hashKey(info.manifest) };
}

export function receivedInfo(info: SentInfo): FileInfo {
  return { ...info, manifest: hashOfKey(info.manifest) };
}
