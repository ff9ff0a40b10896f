// The file `.cairnignore` at the top of a directory. Its patterns apply to every sync, and the tree stores it like any other
// file, so each checkout gets it. A sync into a folder also obeys the one at the top of the name's latest version.

import { isUtf8 } from 'node:buffer';
import { readFileSync, statSync } from 'node:fs';
import { CairnError, errorCode } from '../../base/errors.js';
import { systemCode } from '../../base/node/system-error.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { mib } from '../../base/units.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import { treeSource } from '../blobs/tree-source.js';
import { unreadable } from '../local/file-chunks.js';
import { Excludes } from './sync-excludes.js';
import type { SyncDeps } from './sync-run.js';

const fileName = '.cairnignore';
const fileBytesMax = mib;

/** Adds the patterns of the ignore files to the caller's. Throws if one is unreadable, since the sync would publish too much. */
export async function withIgnoreFiles(
  deps: Pick<SyncDeps, 'client' | 'signal' | 'directory' | 'name' | 'into'>,
  given: readonly string[],
): Promise<Excludes | undefined> {
  const { directory, name, into } = deps;
  const own = readOwn(`${directory}/${fileName}`);
  // A pattern such as `.*` must not keep the file from the team.
  if (own.length > 0 && new Excludes([], own).isExcluded(fileName, false)) own.push(`!/${fileName}`);
  const top = name === undefined || into === undefined ? undefined : await readStored(deps, name);
  if (top?.isExcluded(into!, true))
    throw new CairnError('failed_precondition', `the ${fileName} of ${name} excludes ${formatPath(into!)}`);
  if (given.length + own.length === 0 && top === undefined) return undefined;
  return new Excludes(given, own, top && ((path, isDirectory) => top.isExcluded(`${into}/${path}`, isDirectory)));
}

function readOwn(path: string): string[] {
  try {
    const stats = statSync(path);
    if (!stats.isFile()) throw new CairnError('invalid_argument', `${formatPath(path)} is not a file`);
    refuseLarge(path, stats.size);
    return linesOf(path, readFileSync(path));
  } catch (error) {
    if (systemCode(error) === 'ENOENT') return [];
    throw error instanceof CairnError ? error : unreadable(path, error);
  }
}

/** Undefined for a new name, and for a caller that may only write. */
async function readStored(
  { client, signal }: Pick<SyncDeps, 'client' | 'signal'>,
  name: string,
): Promise<Excludes | undefined> {
  const latest = await (await client.namedTrees()).find(name, { signal }).catch((error: unknown) => {
    if (!['not_found', 'permission_denied'].includes(errorCode(error))) throw error;
  });
  const item = latest && (await (await TreeReader.open(treeSource(client, signal), latest.tree)).find(fileName));
  if (item?.kind !== 'file') return undefined;
  const shown = `the ${fileName} of ${name}`;
  refuseLarge(shown, item.digest.size);
  const [bytes] = await client.readBatch([item.digest], { signal });
  if (bytes === undefined) throw new CairnError('not_found', `the server lacks ${shown}`);
  return new Excludes([], linesOf(shown, bytes));
}

function refuseLarge(path: string, size: number): void {
  if (size > fileBytesMax) throw new CairnError('too_large', `${formatPath(path)} has more than ${fileBytesMax} bytes`);
}

function linesOf(path: string, bytes: Uint8Array): string[] {
  if (!isUtf8(bytes) || bytes.includes(0))
    throw new CairnError('invalid_argument', `${formatPath(path)} is not UTF-8 text: save it as UTF-8`);
  return new TextDecoder().decode(bytes).split(/\r\n|\r|\n/);
}
