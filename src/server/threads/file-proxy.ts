// Files across the thread channel. The main thread looks up a version and holds it against GC, while the worker reads its
// chunks directly. A small upload goes to the main thread in one message.

import { once } from 'node:events';
import { buffer } from 'node:stream/consumers';
import { type BlobHash, hashKey, hashOfKey, toDigest, toHash } from '../../base/digest.js';
import { assert } from '../../base/errors.js';
import { TransientMap } from '../../base/memory/transient-map.js';
import type { PlacedChunk } from '../../format/chunk/manifest-reader.js';
import { type FileInfo, manifestOfFile } from '../../names/file/file-info.js';
import type { FileService, UploadOptions } from '../../names/file/file-service.js';
import { type OpenFileDeps, openFile } from '../../names/file/open-file.js';
import { cachedLookup, type LookupCacheDeps } from './cached-lookup.js';
import type { Channel } from './channel.js';

type Listings = Pick<FileService, 'listAfter' | 'folder'>;

export type SharedFiles = Listings & Pick<FileService, 'find' | 'findByName' | 'hold' | 'upload'>;

/** Hashes cross the channel as `hashKey` strings, because each typed array costs a buffer on both sides. */
type SentInfo = Omit<FileInfo, 'manifest'> & { readonly manifest: string };
type SentChunk = readonly [offset: number, size: number, hash: string, sha256: string];

export interface FilesService extends Listings {
  find(fileId: string, version: number | undefined): Promise<SentInfo>;
  findByName(name: string): Promise<SentInfo | undefined>;
  /** Holds the manifest until `release` is called with the same id. */
  hold(id: number, root: string): void;
  release(id: number): void;
  /** Releases all holds when the signal aborts, as it does when the worker exits. A signal for each hold costs too much. */
  releaseAllOn(signal: AbortSignal): Promise<void>;
  upload(
    name: string,
    bytes: ArrayBuffer,
    options: Pick<UploadOptions, 'ifExists' | 'contentType' | 'copiesMin' | 'writer'>,
  ): Promise<readonly [SentInfo, SentChunk[]]>;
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
    async upload(name, bytes, options) {
      const { chunks, ...info } = await files.upload(name, new Uint8Array(bytes), options);
      return [sentInfo(info), chunks.map(sentChunk)];
    },
  };
}

/** Shared by all proxies of this thread, since they call the same service. */
let holdsCount = 0;

/** Its `upload` is only for small files: it buffers all bytes, and takes no precondition. */
export function filesProxy(
  channel: Pick<Channel<unknown, { files: FilesService }>, 'proxy' | 'coalesce'>,
  deps: Pick<OpenFileDeps, 'store' | 'budget' | 'clock'>,
  names: LookupCacheDeps,
): Listings & Pick<FileService, 'findByName' | 'open' | 'openVersion' | 'upload'> {
  const remote = channel.proxy('files');
  const [find, findByName] = [channel.coalesce(remote.find), channel.coalesce(remote.findByName)];
  const findVersion = cachedLookup(names, async (key) => receivedInfo(await find(...parseVersionKey(key))));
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
    open: async (fileId, { version } = {}) => openVersion(await findVersion(`${version ?? ''}/${fileId}`)),
    findByName: cachedLookup(names, async (name) => {
      const info = await findByName(name);
      return info && receivedInfo(info);
    }),
    listAfter: remote.listAfter,
    folder: remote.folder,
    async upload(name, source, { ifExists, when, contentType, copiesMin, writer } = {}) {
      assert(when === undefined, 'only the main thread checks preconditions');
      const bytes = new Uint8Array(source instanceof Uint8Array ? source : await buffer(source));
      const [info, chunks] = await remote.upload(name, bytes.buffer, { ifExists, contentType, copiesMin, writer });
      return { chunks: chunks.map(receivedChunk), ...receivedInfo(info) };
    },
  };
}

function parseVersionKey(key: string): [fileId: string, version: number | undefined] {
  const slash = key.indexOf('/');
  return [key.slice(slash + 1), slash === 0 ? undefined : Number(key.slice(0, slash))];
}

function sentInfo(info: FileInfo): SentInfo {
  return { ...info, manifest: hashKey(info.manifest) };
}

function receivedInfo(info: SentInfo): FileInfo {
  return { ...info, manifest: hashOfKey(info.manifest) };
}

function sentChunk({ offset, digest, sha256 }: PlacedChunk): SentChunk {
  return [offset, digest.size, hashKey(digest.hash), hashKey(toHash(sha256))];
}

function receivedChunk([offset, size, hash, sha256]: SentChunk, index: number): PlacedChunk {
  return { index, offset, digest: toDigest(hashOfKey(hash), size), sha256: hashOfKey(sha256) };
}
