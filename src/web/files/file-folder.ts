// Presents files to the folder browser. The server's names are flat; a folder is a prefix that ends in a slash.

import { parseTime } from '../../base/clock.js';
import { isFolderMarker } from '../../base/names/folder-marker.js';
import type { FileEntry } from '../../client/browser.js';
import type { Entry, Folder } from '../browser/folder.js';
import { versionContent } from '../content/content.js';
import { hrefTo } from '../state/route.js';
import type { Session } from '../state/session.js';
import { lastName } from './folders.js';

export const pageSize = 1000;

export function isShown({ file_name: name, file_size: size }: FileEntry): boolean {
  return !isFolderMarker(name, size);
}

/** The id of a file's entry is the file's id, and that of a subfolder is its prefix. */
export function fileFolder(session: Session, prefix: string, onListed?: (isUnreadable: boolean) => void): Folder {
  const { files, namespaces } = session;
  const ofFolder = (id: string): Entry => ({ kind: 'folder', id, name: id.slice(prefix.length, -1) });
  const ofFile = (file: FileEntry): Entry => ({
    kind: 'file',
    id: file.file_id,
    name: file.file_name.slice(prefix.length),
    type: file.content_type ?? undefined,
    size: file.file_size,
    version: file.version,
    modifiedAt: parseTime(file.modified_at),
  });
  return {
    name: lastName(prefix) || 'files',
    mayDownload: session.may('read', prefix),
    async *children() {
      const unlisted = new Set(foldersTowards(namespaces, prefix));
      let after: string | undefined;
      for (let isMore = true; isMore;) {
        const { entries, more, unreadable = false } = await files.folder({ prefix, after, pageSize });
        onListed?.(unreadable);
        for (const entry of entries) {
          after = 'folder_name' in entry ? entry.folder_name : entry.file_name;
          unlisted.delete(after);
          if ('folder_name' in entry) yield ofFolder(after);
          else if (isShown(entry)) yield ofFile(entry);
        }
        isMore = more;
      }
      yield* [...unlisted].map(ofFolder);
    },
    async *descendants() {
      for await (const page of files.listPages({ prefix, pageSize })) yield* page.filter(isShown).map(ofFile);
    },
    hrefOf: ({ kind, id }) => hrefTo(kind === 'folder' ? 'files' : 'file', id),
    open: async ({ id, version }) => versionContent(session, await files.info(id, { version })),
    linkTargetOf: ({ id, version }) => ({ file: id, version }),
    archivePath: `api/v1/folders/archive?prefix=${encodeURIComponent(prefix)}`,
  };
}

/** The folders that lead to the account's namespaces. They are shown even while empty, or the account could not upload. */
function foldersTowards(namespaces: readonly string[], prefix: string): string[] {
  const below = namespaces
    .map((namespace) => `${namespace}/`)
    .filter((path) => path.startsWith(prefix) && path !== prefix);
  return below.map((path) => path.slice(0, path.indexOf('/', prefix.length) + 1));
}
