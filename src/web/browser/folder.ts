// What the folder browser shows: a folder of files, or a directory of a tree.

import type { LinkTarget } from '../../client/services/access-client.js';
import type { Content } from '../content/content.js';

export interface Entry {
  readonly kind: 'folder' | 'file' | 'symlink';
  /** Relative to the folder, without a trailing slash. */
  readonly name: string;
  /** Unique within the folder, which a name is not: a file and a subfolder can have the same one. */
  readonly id: string;
  /** A file's stored content type. */
  readonly type?: string | undefined;
  readonly size?: number | undefined;
  readonly version?: number | undefined;
  readonly modifiedAt?: number | undefined;
  /** A symlink's target. */
  readonly target?: string | undefined;
}

export interface Folder {
  /** Labels the listing, and names the archive. */
  readonly name: string;
  /** False for a folder that only leads to the account's namespaces. */
  readonly mayDownload: boolean;
  /** Lists the direct children. */
  children(): AsyncIterable<Entry>;
  /** Lists the files at any depth. */
  descendants(): AsyncIterable<Entry>;
  hrefOf(entry: Entry): string;
  open(file: Entry): Promise<Content>;
  linkTargetOf(file: Entry): LinkTarget;
  /** The URL of the folder's tar archive, relative to the web UI. It has a query. */
  readonly archivePath: string;
}
