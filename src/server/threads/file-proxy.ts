// Files that another thread knows by their names and ids, used by this one. The owner's thread finds a version and keeps it, and a worker
// reads its chunks by itself. A short file that a worker has received goes to the owner in one message.

import { buffer } from 'node:stream/consumers';
import type { BlobHash } from '../../base/digest.js';
import { assert } from '../../base/errors.js';
import type { StoredFile } from '../../names/file/file-info.js';
import type { FileService, UploadOptions } from '../../names/file/file-service.js';
import { type FoundVersion, type OpenFileDeps, openFile } from '../../names/file/open-file.js';
import type { Handlers, ThreadLink } from './channel.js';
import { ownHash } from './local-replica-proxy.js';

export type SharedFiles = Pick<FileService, 'find' | 'hold' | 'upload'>;

interface ShortFile extends Pick<UploadOptions, 'ifExists' | 'contentType' | 'copiesMin'> {
  readonly name: string;
  readonly bytes: Uint8Array;
}

/** Answers the questions of the worker with these files. */
export function fileHandlers(files: SharedFiles): Handlers {
  return {
    storeFile: (file: ShortFile) => files.upload(file.name, file.bytes, file),
    async findFile({ fileId, version }: { fileId: string; version: number | undefined }): Promise<FoundVersion> {
      const { info, manifest } = await files.find(fileId, { version });
      const root = ownHash(manifest.root);
      return { info: { ...info, manifest: root }, manifest: { ...manifest, root } };
    },
    /** Holds it until the worker wants no answer any more. */
    holdFile: (root: BlobHash, signal: AbortSignal) =>
      new Promise<void>((resolve) => {
        const release = files.hold(root);
        signal.addEventListener('abort', () => {
          release();
          resolve();
        });
      }),
  };
}

/** `upload` is for short files alone, since it gathers all bytes, and takes no condition. */
export function linkedFiles(
  owner: ThreadLink,
  deps: Pick<OpenFileDeps, 'store' | 'budget' | 'clock'>,
): Pick<FileService, 'open' | 'upload'> {
  const hold = (root: BlobHash) => {
    const end = new AbortController();
    // It fails only where the server ends.
    owner.ask('holdFile', root, end.signal).catch(() => {});
    return () => end.abort();
  };
  return {
    open: async (fileId, { version } = {}) =>
      openFile(await owner.ask<FoundVersion>('findFile', { fileId, version }), { ...deps, hold }),
    async upload(name, source, { ifExists, when, contentType, copiesMin } = {}) {
      assert(when === undefined, 'conditions are checked where the names are');
      const bytes = new Uint8Array(source instanceof Uint8Array ? source : await buffer(source));
      const file: ShortFile = { name, bytes, ifExists, contentType, copiesMin };
      return owner.ask<StoredFile>('storeFile', file, undefined, [bytes.buffer]);
    },
  };
}
