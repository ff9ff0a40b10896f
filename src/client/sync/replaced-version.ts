// The version that a named sync replaces, and what the sync tells the server about the directory's base.

import { type BlobHash, emptyDigest } from '../../base/digest.js';
import { CairnError, errorCode, errorReason, withMessage } from '../../base/errors.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { folderReader, leadsOutside } from '../../format/tree/folder-reader.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import { refuseUnseen, unseenChanges, type VersionGuards } from '../../format/tree/version-guards.js';
import { treeSource } from '../blobs/tree-source.js';
import type { NamedTree } from '../services/named-tree-client.js';
import { type DirectoryBase, digestOfBase, entryOf, isSameState } from './directory-base.js';
import { openBase } from './import-base.js';
import type { SyncDeps } from './sync-run.js';

type Deps = Pick<
  SyncDeps,
  'client' | 'signal' | 'directory' | 'expectedVersion' | 'ifUnmoved' | 'replace' | 'into' | 'maxRemoved'
>;

/** A message only counts the others. */
const unseenShownCountMax = 5;

export interface ReplacedVersion {
  /** Undefined for a new name, and for a caller that may only write. */
  readonly latest: NamedTree | undefined;
  /** The directory's base, if it is one of this name and folder. */
  readonly base: DirectoryBase | undefined;
  /** A checkout that is stored under another name, as for a safety copy, stays based on its own. */
  readonly keepsBase: boolean;
  /** What the server checks again at the commit. */
  readonly guards: VersionGuards;
}

/** Throws `failed_precondition` unless the latest version is one that the sync may replace. */
export async function findReplaced(deps: Deps, name: string, isDryRun = false): Promise<ReplacedVersion> {
  const { client, signal, directory, ifUnmoved, replace, expectedVersion, into = '' } = deps;
  const found = await openBase(directory, isDryRun);
  const ofName = found?.name === name ? found : undefined;
  const base = ofName?.folder === into ? ofName : undefined;
  let latest: NamedTree | undefined;
  let mayRead = true;
  try {
    latest = await (await client.namedTrees()).find(name, { signal });
  } catch (error) {
    mayRead = errorCode(error) !== 'permission_denied';
    if (!mayRead && deps.maxRemoved !== undefined)
      throw withMessage(error as CairnError, `a limit on removals needs the right to read ${name}`);
    if (mayRead && errorCode(error) !== 'not_found') throw error;
  }
  if (mayRead && expectedVersion !== undefined && expectedVersion !== (latest?.version ?? 0)) {
    const is = latest === undefined ? 'the name does not exist' : `it is ${latest.version}`;
    const message = `the newest version of ${JSON.stringify(name)} is not ${expectedVersion}: ${is}`;
    throw new CairnError('failed_precondition', message);
  }
  let expectedDigest: BlobHash | undefined;
  if (ifUnmoved || (ofName?.isCheckout && !replace)) {
    // A directory that is no copy of the folder may only create it.
    expectedDigest = base === undefined ? emptyDigest.hash : await digestOfBase(base);
    if (expectedDigest === undefined) throw await explainUnseen(deps, latest, base!, name);
  }
  const guards = { replace, expectedVersion, expectedDigest, baseVersion: base?.version };
  if (mayRead) {
    await refuseUnseen(treeSource(client, signal), name, latest, into, guards).catch(async (error: unknown) => {
      throw errorReason(error) === 'unseen_changes' && latest ? await explainUnseen(deps, latest, ofName, name) : error;
    });
  }
  const isOtherCheckout = found?.isCheckout === true && found.name !== undefined && found !== ofName;
  const keepsBase =
    isOtherCheckout && !ifUnmoved && (found.outer === undefined || Iterator.from(found.entries()).some(Boolean));
  return { latest, base, guards, keepsBase };
}

/** `base` is the directory's, if that is of this name. */
async function explainUnseen(
  { client, signal, into = '' }: Deps,
  latest: NamedTree | undefined,
  base: DirectoryBase | undefined,
  name: string,
): Promise<CairnError> {
  const refusal = (message: string) => new CairnError('failed_precondition', message, { reason: 'unseen_changes' });
  const part = (folder: string) =>
    `${folder === '' ? 'all' : `the folder ${formatPath(folder)}`} of ${formatPath(name)}`;
  if (base === undefined) {
    const advice = `work on a checkout of it${into === '' ? ', pass --into FOLDER' : ''}, or pass --replace to discard them`;
    return refusal(`${part(into)} has changes by others, and this directory is no checkout or sync of it: ${advice}`);
  }
  if (base.folder !== into) {
    const own = base.folder === '' ? 'omit --into' : `pass --into ${formatPath(base.folder)}`;
    return refusal(`the directory is ${part(base.folder)}, and would replace ${part(into)}: ${own}, or pass --replace`);
  }
  if (latest === undefined) return unseenChanges({ name, version: base.version! }, into);
  const seen = Map.groupBy(base.entries(), ({ path }) => path);
  const paths: string[] = [];
  let skippedLink: string | undefined;
  for await (const item of folderReader(await TreeReader.open(treeSource(client, signal), latest.tree), into).items()) {
    if (!seen.has(item.path) && leadsOutside(item)) skippedLink = item.path;
    else if (!seen.get(item.path)?.every((state) => isSameState(state, entryOf(item)))) paths.push(item.path);
    seen.delete(item.path);
  }
  const all = [...paths, ...seen.keys()];
  if (all.length === 0 && skippedLink !== undefined) {
    const advice = `work on a checkout that also has its target, or drop it with --replace --if-version ${latest.version}`;
    return refusal(
      `the directory lacks the link ${formatPath(skippedLink)}, which leads out of ${part(into)}: ${advice}`,
    );
  }
  const shown = all.slice(0, unseenShownCountMax).map((path) => formatPath(path));
  const more = all.length > shown.length ? ` and ${all.length - shown.length} more` : '';
  return unseenChanges(latest, into, { where: all.length === 0 ? '' : ` to ${shown.join(', ')}${more}` });
}
