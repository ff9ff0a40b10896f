// Tells a file that has only grown while a sync read it, such as a log, from one that a program was rewriting. What the
// sync has read of the first is a true prefix. What it has read of the second may mix two states.

import { type Clock, sleep } from '../../base/clock.js';
import { type Digest, hashesEqual } from '../../base/digest.js';
import { mib } from '../../base/units.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import { treeSource } from '../blobs/tree-source.js';
import { orFallBack } from '../delta/fall-back.js';
import type { DirectoryClient } from '../directory-client.js';
import { type FileStats, statFile } from '../local/file-stats.js';
import { hashFile } from '../local/hash-file.js';
import type { NamedTree } from '../services/named-tree-client.js';

/** A writer that pauses for this long counts as finished. */
const quietMilliseconds = 1000;
/** A sync that comes this long after a marked version takes that version's rewrites for finished. */
const rewriteMillisecondsMax = 3_600_000;

/** Whether a large file has shrunk, as when a program has truncated it to write it again. */
export function mayBeUnfinished(read: Digest, lastSize: number): boolean {
  return lastSize >= mib && read.size < lastSize;
}

/**
 * A rewrite that outlasts one sync looks like growth to the next. Returns the files that a recent version has marked, and that
 * are smaller there than in the newest complete version. The two conditions end the marks of a log that was rotated.
 */
export async function unfinishedIn(
  {
    client,
    clock,
    signal,
  }: { readonly client: DirectoryClient; readonly clock: Pick<Clock, 'now'>; readonly signal: AbortSignal },
  latest: NamedTree | undefined,
): Promise<ReadonlySet<string>> {
  const [unfinished, marked] = [new Set<string>(), latest?.omissions?.changedPaths ?? []];
  if (latest === undefined || marked.length === 0 || clock.now() - latest.storedAt > rewriteMillisecondsMax)
    return unfinished;
  const find = async () => {
    for await (const version of (await client.namedTrees()).versions(latest.name, { signal })) {
      if (version.omissions?.incomplete) continue;
      const open = ({ tree }: NamedTree) => TreeReader.open(treeSource(client, signal), tree);
      const trees = await Promise.all([open(latest), open(version)]);
      for (const path of marked) {
        const [now, good] = await Promise.all(trees.map((tree) => tree.find(path)));
        if (now?.kind === 'file' && good?.kind === 'file' && now.digest.size < good.digest.size) unfinished.add(path);
      }
      break;
    }
    return unfinished;
  };
  return (await orFallBack(find(), signal)) ?? new Set(marked);
}

/** Waits if the file was written a moment ago. Returns false if it has been written again since it had these attributes. */
export async function untilQuiet(clock: Clock, path: string, read: FileStats, signal: AbortSignal): Promise<boolean> {
  const age = clock.now() - read.mtime;
  if (Math.abs(age) < quietMilliseconds) await sleep(clock, quietMilliseconds - Math.max(0, age), signal);
  try {
    const { inode, size, mtime } = statFile(path);
    // A program that renames a new file into place has finished the old one.
    return inode !== read.inode || (size === read.size && mtime === read.mtime);
  } catch {
    return true;
  }
}

/** `read` is what the sync has read of the file, and `lastSize` its size at the sync before. Throws only `canceled`. */
export async function wasRewritten(
  path: string,
  read: Digest,
  lastSize: number,
  signal: AbortSignal,
): Promise<boolean> {
  try {
    // A program has truncated the file, and was writing it again from its start.
    if (read.size < lastSize && read.size < statFile(path).size) return true;
    return !hashesEqual((await hashFile(path, signal, read.size)).hash, read.hash);
  } catch (error) {
    if (signal.aborted) throw error;
    return true;
  }
}
