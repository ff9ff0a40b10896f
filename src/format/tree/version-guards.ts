// Refuses a new version of a named tree that would drop work which its writer has not seen, or that empties or halves what it
// replaces. The server applies these rules at the commit. A client applies them too, to fail early and in a dry run.

import { type BlobHash, hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { isIgnoreFile } from '../../base/names/ignore-files.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { isDamage } from './excluded-entries.js';
import { folderDigest } from './folder-digest.js';
import type { NodeSource } from './node-source.js';
import { TreeReader } from './tree-reader.js';

/** Fewer entries may always go, unless no file is left. */
const shrinkEntriesCountMin = 10;

/** What the writer of a version says about the content that it replaces. */
export interface VersionGuards {
  /** Allows the version to drop the edits of others, and to shrink. The explicit conditions still hold. */
  readonly replace?: boolean | undefined;
  /** The version that a writer of the whole tree has seen. */
  readonly baseVersion?: number | undefined;
  /** The `folderDigest` of what the writer has seen at the path. It makes the version an edit. */
  readonly expectedDigest?: BlobHash | undefined;
  readonly expectedVersion?: number | undefined;
}

export interface GuardedVersion {
  readonly name: string;
  readonly version: number;
  readonly tree: BlobHash;
  readonly itemCount: number;
  readonly fileBytes: number;
  /** The number of the name's last edit, unless a replacement has followed it. */
  readonly lastEdit?: number | undefined;
}

/** Throws `failed_precondition` with the reason `unseen_changes`. `path` is empty for the whole tree. */
export async function refuseUnseen(
  nodes: NodeSource,
  name: string,
  latest: GuardedVersion | undefined,
  path: string,
  { replace, baseVersion = 0, expectedDigest, expectedVersion }: VersionGuards,
): Promise<void> {
  if (expectedDigest !== undefined) {
    if (hashesEqual(expectedDigest, await digestAt(nodes, latest, path))) return;
    if (latest !== undefined) throw unseenChanges(latest, path);
    const message = `${formatPath(name)} does not exist, although this directory is based on it: pass --replace to create it`;
    throw new CairnError('failed_precondition', message, { reason: 'unseen_changes' });
  }
  if (replace || path !== '' || expectedVersion !== undefined) return;
  // A later version than the latest is from another history, as on another server.
  if (latest?.lastEdit && (baseVersion < latest.lastEdit || baseVersion > latest.version))
    throw unseenChanges(latest, path, { mayBeFolder: baseVersion === 0 });
}

async function digestAt(nodes: NodeSource, latest: GuardedVersion | undefined, path: string): Promise<BlobHash> {
  if (latest !== undefined && path === '') return latest.tree;
  return folderDigest(latest === undefined ? [] : (await TreeReader.open(nodes, latest.tree)).items({ path }), path);
}

/** `where` lists some of the changed paths, if they are known. */
export function unseenChanges(
  { name, version }: Pick<GuardedVersion, 'name' | 'version'>,
  path: string,
  { where = '', mayBeFolder = false } = {},
): CairnError {
  const folder = path === '' ? '' : ` --path ${formatPath(path)}`;
  const into = mayBeFolder ? ', pass --into FOLDER if it is only one folder' : '';
  const advice = `run "cairn checkout ${formatPath(name)} DIRECTORY${folder} --update"${into}, or pass --replace to discard them`;
  const message = `${formatPath(`${name}@${version}`)} has changes${where} that this directory lacks: ${advice}`;
  return new CairnError('failed_precondition', message, { reason: 'unseen_changes' });
}

interface Size {
  readonly itemCount: number;
  readonly fileBytes: number;
}

/** Throws `failed_precondition` with the reason `shrinks`. The message has sizes only for a writer that `mayRead`. */
export async function refuseShrinking(
  nodes: NodeSource,
  latest: GuardedVersion,
  { tree, path, mayRead }: { readonly tree: BlobHash; readonly path: string; readonly mayRead: boolean },
): Promise<void> {
  const newer = await TreeReader.open(nodes, tree);
  const older = () => TreeReader.open(nodes, latest.tree);
  let sizes: readonly [Size, Size];
  try {
    const [before, after] =
      path === '' ? [latest, newer] : [await sizeAt(await older(), path), await sizeAt(newer, path)];
    const isHalved =
      before.itemCount - after.itemCount >= shrinkEntriesCountMin &&
      after.itemCount < before.itemCount / 2 &&
      after.fileBytes < before.fileBytes / 2;
    if (!isHalved && ((await hasFile(newer, path)) || !(await hasFile(await older(), path)))) return;
    sizes = [before, after];
  } catch (error) {
    // A new version must be able to replace a damaged one.
    if (isDamage(error)) return;
    throw error;
  }
  const [from, to] = sizes.map(
    ({ itemCount, fileBytes }) => `${itemCount} ${itemCount === 1 ? 'entry' : 'entries'} (${fileBytes} bytes)`,
  );
  const what = (path === '' ? '' : `${formatPath(path)} of `) + formatPath(latest.name);
  const change = mayRead ? `shrink ${what} from ${from} to ${to}` : `empty or halve ${what}`;
  const advice = `check the directory, or pass ${path === '' ? '--into FOLDER or ' : ''}--replace`;
  throw new CairnError('failed_precondition', `this would ${change}: ${advice}`, { reason: 'shrinks' });
}

async function sizeAt(reader: TreeReader, path: string): Promise<Size> {
  let [itemCount, fileBytes] = [0, 0];
  for await (const item of reader.items({ path })) {
    if (item.path !== path || item.kind !== 'directory') itemCount++;
    if (item.kind === 'file') fileBytes += item.digest.size;
  }
  return { itemCount, fileBytes };
}

async function hasFile(reader: TreeReader, path: string): Promise<boolean> {
  for await (const item of reader.items({ path }))
    if (item.kind !== 'directory' && !isIgnoreFile(item.path)) return true;
  return false;
}
