// Files across the thread channel. The main thread looks up a version and holds it against GC, while the worker reads its
// chunks directly. A small upload goes to the main thread in one message.

import { buffer } from 'node:stream/consumers';
import type { BlobHash } from '../../base/digest.js';
import { assert } from '../../base/errors.js';
import type { StoredFile } from '../../names/file/file-info.js';
import type { FileService, UploadOptions } from '../../names/file/file-service.js';
import { type FoundVersion, type OpenFileDeps, openFile } from '../../names/file/open-file.js';
import type { Remote } from './channel.js';

export type SharedFiles = Pick<FileService, 'find' | 'hold' | 'upload'>;

export interface FilesService {
  find(fileId: string, version: number | undefined): Promise<FoundVersion>;
  /** Holds the manifest until the signal aborts. */
  hold(root: BlobHash, signal: AbortSignal): Promise<void>;
  upload(
    name: string,
    bytes: ArrayBuffer,
    options: Pick<UploadOptions, 'ifExists' | 'contentType' | 'copiesMin'>,
  ): Promise<StoredFile>;
}

export function filesService(files: SharedFiles): FilesService {
  return {
    async find(fileId, version) {
      const { info, manifest } = await files.find(fileId, { version });
      return { info, manifest };
    },
    hold: (root, signal) =>
      new Promise((resolve) => {
        const release = files.hold(root);
        signal.addEventListener('abort', () => {
          release();
          resolve();
        });
      }),
    upload: (name, bytes, options) => files.upload(name, new Uint8Array(bytes), options),
  };
}

/** Its `upload` is only for small files: it buffers all bytes, and takes no precondition. */
export function filesProxy(
  remote: Remote<FilesService>,
  deps: Pick<OpenFileDeps, 'store' | 'budget' | 'clock'>,
): Pick<FileService, 'open' | 'upload'> {
  const hold = (root: BlobHash) => {
    const end = new AbortController();
    // The call fails only when the server stops.
    remote.hold(root, end.signal).catch(() => {});
    return () => end.abort();
  };
  return {
    open: async (fileId, { version } = {}) => openFile(await remote.find(fileId, version), { ...deps, hold }),
    async upload(name, source, { ifExists, when, contentType, copiesMin } = {}) {
      assert(when === undefined, 'only the main thread checks preconditions');
      const bytes = new Uint8Array(source instanceof Uint8Array ? source : await buffer(source));
      return remote.upload(name, bytes.buffer, { ifExists, contentType, copiesMin });
    },
  };
}
