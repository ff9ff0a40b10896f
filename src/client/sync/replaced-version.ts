// The version that a named sync replaces: whether the directory is based on it, and what the new one drops of it.

import { type BlobHash, hashesEqual } from '../../base/digest.js';
import { CairnError, errorCode, withMessage } from '../../base/errors.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { diffPath } from '../../format/tree/diff-trees.js';
import type { NodeSource } from '../../format/tree/node-source.js';
import { nothingRemoved, type RemovedEntries, removedEntries } from '../../format/tree/removed-entries.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import { treeSource } from '../blobs/tree-source.js';
import type { NamedTree } from '../services/named-tree-client.js';
import { type BaseVersion, baseVersionOf, isPartialFor } from './directory-origin.js';
import type { SyncDeps } from './sync-run.js';

type Deps = Pick<
  SyncDeps,
  'client' | 'signal' | 'directory' | 'onWarning' | 'expectedVersion' | 'ifUnmoved' | 'into' | 'maxRemoved'
>;

/** A message only counts the others. */
const unsettledShownCountMax = 10;

export interface ReplacedVersion {
  /** Undefined for a new name, and for a caller that may only write. */
  readonly latest: NamedTree | undefined;
  /** What the server must check again when the name is set. */
  readonly expectedVersion: number | undefined;
}

/** Throws `failed_precondition` unless the latest version is one that the sync may replace. */
export async function findReplaced(deps: Deps, name: string): Promise<ReplacedVersion> {
  const { client, signal, directory, ifUnmoved, into = '' } = deps;
  const base = baseVersionOf(directory, name);
  if (ifUnmoved && base !== undefined && base.folder !== into) throw refusal(otherFolder(base));
  if (ifUnmoved && base?.unsettled?.size) throw refusal(describeUnsettled(base));
  if (ifUnmoved && base !== undefined && isPartialFor(directory, name)) throw refusal(describePartial(base));
  let latest: NamedTree | undefined;
  try {
    latest = await (await client.namedTrees()).find(name, { signal });
  } catch (error) {
    const expectedVersion = ifUnmoved ? (base?.version ?? 0) : deps.expectedVersion;
    if (errorCode(error) === 'permission_denied' && deps.maxRemoved !== undefined)
      throw withMessage(error as CairnError, `a limit on removals needs the right to read ${name}`);
    if (errorCode(error) === 'permission_denied') return { latest, expectedVersion };
    if (errorCode(error) !== 'not_found') throw error;
  }
  const newest = latest?.version ?? 0;
  if (ifUnmoved) {
    if (latest === undefined && base !== undefined)
      throw refusal(`${name} was deleted since this directory's last checkout or sync`);
    if (latest !== undefined && (await hasMoved(deps, base, latest))) {
      const advice = base === undefined ? '' : `: "cairn checkout ${name} DIRECTORY --update" fetches those changes`;
      throw refusal(describeMove(base, latest, into) + advice);
    }
    return { latest, expectedVersion: newest };
  }
  const { expectedVersion } = deps;
  if (expectedVersion === undefined || expectedVersion === newest) return { latest, expectedVersion };
  const is = latest === undefined ? 'the name does not exist' : `it is ${newest}`;
  throw refusal(`the newest version of ${JSON.stringify(name)} is not ${expectedVersion}: ${is}`);
}

const refusal = (message: string) => new CairnError('failed_precondition', message);

/** Whether the latest version differs from the directory's in what the sync replaces. True if that cannot be told. */
async function hasMoved(
  { client, signal, into = '' }: Deps,
  base: BaseVersion | undefined,
  latest: NamedTree,
): Promise<boolean> {
  const source = treeSource(client, signal);
  const entries = async () => (await TreeReader.open(source, latest.tree)).items({ path: into });
  try {
    if (base === undefined) return !(await (await entries()).next()).done;
    // This needs no earlier version, which a keep rule may have removed.
    if (into !== '' && base.syncedTree !== undefined)
      return !hashesEqual(
        (await (await import('../../format/tree/build-tree.js')).buildTree(await entries(), () => {})).digest.hash,
        base.syncedTree,
      );
    if (base.tree === undefined) return base.version !== latest.version;
    return !(await diffPath(source, base.tree, latest.tree, into).next()).done;
  } catch (error) {
    if (!(error instanceof CairnError) || signal.aborted) throw error;
    return true;
  }
}

function describeMove(base: BaseVersion | undefined, { name, version }: NamedTree, into: string): string {
  const what = into === '' ? name : `the folder ${formatPath(into)} of ${name}`;
  if (base === undefined) return `${what} has content, and this directory is no checkout or sync of it`;
  if (version <= base.version) return `${what} has moved to another version ${version}, as after a restore`;
  return `${what} has moved from version ${base.version} to ${version} since this directory's last checkout or sync`;
}

function describeUnsettled({ name, version, unsettled = new Map() }: BaseVersion): string {
  const shown = [...unsettled.keys()].slice(0, unsettledShownCountMax).map((path) => formatPath(path));
  const more = unsettled.size > shown.length ? ` and ${unsettled.size - shown.length} more` : '';
  return `the directory lacks the changes of ${name}@${version} to ${shown.join(', ')}${more}: "cairn checkout ${name} DIRECTORY --update" applies them, and its --mine PATH or --theirs PATH settles a conflict`;
}

function describePartial({ name, folder }: BaseVersion): string {
  const links = folder === '' ? '' : '. If the folder has links that lead out of it, work on a checkout of the whole';
  const path = folder === '' ? '' : ` --path ${formatPath(folder)}`;
  return `the last checkout has left entries out, which the sync would remove: run "cairn checkout ${name} DIRECTORY${path}" without patterns${links}`;
}

function otherFolder({ name, folder }: BaseVersion): string {
  if (folder === '') return `the directory is a copy of all of ${name}, not of one folder`;
  return `the directory is only the folder ${formatPath(folder)} of ${name}: --into ${formatPath(folder)} replaces that folder, and keeps the rest`;
}

/** Call before the sync sends anything. */
export function warnOfOtherPart({ directory, into = '', onWarning }: Deps, { name, version }: NamedTree): void {
  const base = baseVersionOf(directory, name);
  // A job may well store one directory as another folder each day.
  if (base !== undefined && (base.folder === '') !== (into === '')) onWarning(name, otherFolder(base));
  if (base?.unsettled?.size) onWarning(name, describeUnsettled(base));
  if (isPartialFor(directory, name)) {
    onWarning(
      name,
      `the directory is a partial checkout, so what it lacks is not carried over from ${name}@${version}`,
    );
  }
}

export async function warnOfLostWork(deps: Deps, replaced: NamedTree): Promise<void> {
  const { directory, into = '', onWarning } = deps;
  const base = baseVersionOf(directory, replaced.name);
  if (base === undefined || base.folder !== into || base.version >= replaced.version) return;
  if (into !== '' && !(await hasMoved(deps, base, replaced))) return;
  const advice = 'those changes are not carried over; --if-unmoved refuses such a sync';
  onWarning(replaced.name, `${describeMove(base, replaced, into)}, and ${advice}`);
}

/** A damaged version must not keep a sync from replacing it, so a failure is only a warning. */
export async function findRemoved(
  { client, signal, into, onWarning }: Deps,
  replaced: NamedTree,
  tree: BlobHash,
  nodes: NodeSource = treeSource(client, signal),
): Promise<RemovedEntries> {
  try {
    return await removedEntries(nodes, replaced.tree, tree, into);
  } catch (error) {
    if (!(error instanceof CairnError) || signal.aborted) throw error;
    onWarning(replaced.name, `cannot list what was removed since version ${replaced.version}: ${error.message}`);
    return nothingRemoved;
  }
}
