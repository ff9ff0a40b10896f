// What was excluded from a named tree stays out of its next version, and an ignore file that has not changed removes nothing.
// The server applies both rules at the commit, and the client applies the first before it sends.

import { yieldTurn } from '../../base/async/interruptible.js';
import { systemClock } from '../../base/clock.js';
import { type BlobHash, type Digest, digestKey } from '../../base/digest.js';
import { CairnError, lostContent, withMessage } from '../../base/errors.js';
import { boundedMap } from '../../base/memory/bounded-map.js';
import {
  checkIgnoreFileSize,
  type FetchIgnoreFile,
  fetchedIgnoreFiles,
  ignoreFileName,
  isIgnoreFile,
  parseIgnoreFile,
} from '../../base/names/ignore-files.js';
import { type Decide, IgnorePatterns, withParents } from '../../base/names/ignore-patterns.js';
import { formatPath } from '../../base/text/escape-controls.js';
import { diffPath } from './diff-trees.js';
import type { NodeSource } from './node-source.js';
import { TreeReader } from './tree-reader.js';

/** The folders of a daily job all have the same file. */
const parsedFilesCountMax = 8;

/** Returns undefined if the blob is missing. */
export type BlobSource = (digest: Digest) => Promise<Uint8Array | undefined>;

/** The ignore files of a tree. A link of that name counts as none. Throws if a file is lost, too large or not text. */
export function storedIgnoreFiles(reader: Pick<TreeReader, 'find'>, blobs: BlobSource): FetchIgnoreFile {
  const parsed = boundedMap<string, IgnorePatterns>(parsedFilesCountMax);
  return async (folder) => {
    const item = await reader.find(folder + ignoreFileName);
    if (item?.kind !== 'file') return undefined;
    const [key, shown] = [digestKey(item.digest), `the stored ${item.path}`];
    let patterns = parsed.get(key);
    if (patterns !== undefined) return patterns;
    checkIgnoreFileSize(shown, item.digest.size);
    const bytes = await blobs(item.digest);
    if (bytes === undefined) throw lostContent(`${formatPath(shown)} is missing`);
    patterns = parseIgnoreFile(shown, bytes);
    parsed.set(key, patterns);
    return patterns;
  };
}

/** A stored file that is lost or is no list of patterns must not keep a new version from replacing it. */
export function unlessUnusable(fetch: FetchIgnoreFile): FetchIgnoreFile {
  return (folder) =>
    fetch(folder).catch((error: unknown) => {
      if (isDamage(error) || (error instanceof CairnError && error.code === 'too_large')) return undefined;
      throw error;
    });
}

export function isDamage(error: unknown): boolean {
  return error instanceof CairnError && ['not_found', 'corrupt', 'invalid_argument'].includes(error.code);
}

/** Patterns that are relative to a folder of a tree, for the paths of that tree. An empty folder is the top. */
export function patternsIn(folder: string, lines: readonly string[]): Decide {
  const { decide } = new IgnorePatterns(lines);
  const top = folder === '' ? '' : `${folder}/`;
  return (path, isDirectory) => (path.startsWith(top) ? decide(path.slice(top.length), isDirectory) : undefined);
}

export interface Exclusions {
  readonly patterns: Decide;
  readonly files: FetchIgnoreFile;
}

/** Compares the exclusions of two versions, for paths that come in order. A pattern of the newer one says what is meant. */
export class ExclusionChange {
  readonly #olderFiles: ReturnType<typeof fetchedIgnoreFiles>;
  readonly #newerFiles: ReturnType<typeof fetchedIgnoreFiles>;
  /** For the folder of the last path, so that its parents are matched once. */
  #listed: { readonly files: Decide; readonly isListed: ReturnType<typeof withParents> } | undefined;

  constructor(
    private readonly older: Exclusions,
    private readonly newer: Exclusions,
  ) {
    this.#olderFiles = fetchedIgnoreFiles(older.files);
    // Deleting a line withdraws it. A directory that lacks the whole file has probably never had it.
    this.#newerFiles = fetchedIgnoreFiles(async (folder) => (await newer.files(folder)) ?? older.files(folder));
  }

  /** Returns the path, or the directory above it, that the older version excludes and nobody has included since. */
  async exposed(path: string, isDirectory: boolean): Promise<string | undefined> {
    const olderFiles = await this.#olderFiles(path);
    if (this.#listed?.files !== olderFiles) {
      const isListed = withParents((...entry) => olderFiles(...entry) || this.older.patterns(...entry));
      this.#listed = { files: olderFiles, isListed };
    }
    if (!this.#listed.isListed(path, isDirectory)) return undefined;
    const newerFiles = await this.#newerFiles(path);
    let found: string | undefined;
    withParents((...entry) => {
      if (this.newer.patterns(...entry) !== undefined || isIgnoreFile(entry[0])) return false;
      const [before, now] = [olderFiles(...entry), newerFiles(...entry)];
      // Where an ignore file has excluded the entry, it alone decides, even if a pattern has repeated its line.
      const isExposed = before ? now : this.older.patterns(...entry) && (now !== false || before === false);
      if (isExposed) found = entry[0];
      return isExposed;
    })(path, isDirectory);
    return found;
  }

  /** Whether the ignore files of both versions exclude the path, and no pattern of the newer one matches it. */
  async staysIgnored(path: string, isDirectory: boolean): Promise<boolean> {
    if (!withParents(await this.#olderFiles(path))(path, isDirectory)) return false;
    if (withParents((...entry) => this.newer.patterns(...entry) !== undefined)(path, isDirectory)) return false;
    return withParents(await fetchedIgnoreFiles(this.newer.files)(path))(path, isDirectory);
  }
}

/** `path` is relative to the synced directory. */
export function exposureRefusal(path: string, from: string): CairnError {
  const message = `${formatPath(path)} was excluded from ${from}: add it to ${ignoreFileName}, or publish it with --exclude ${quotedPattern('!', path)}`;
  return new CairnError('failed_precondition', message, { reason: 'excluded_entry' });
}

/** A pattern for this path, as a shell takes it and a terminal can show it. */
export function quotedPattern(negation: string, path: string): string {
  const pattern = `${negation}/${path.replace(/[\\*?[]| $/g, '\\$&')}`;
  return `'${pattern.replace(/\p{C}/gu, '?').replaceAll("'", "'\\''")}'`;
}

/** How long the check may block the event loop. */
const turnMilliseconds = 10;

export interface NextVersion {
  readonly tree: BlobHash;
  /** The folder that it replaces, and that its patterns are relative to. Empty for the whole tree. */
  readonly path: string;
  readonly patterns: readonly string[];
  /** Otherwise a refusal names only what the writer has sent. */
  readonly mayRead: boolean;
}

export interface LatestVersion {
  readonly name: string;
  readonly tree: BlobHash;
  readonly omissions?: { readonly patterns: readonly string[] } | undefined;
}

/**
 * Throws `failed_precondition` with the reason `excluded_entry` if the next version breaks a rule. It reads the nodes that
 * differ, and the ignore files above the added and removed paths. Throws as `diffTrees` does.
 */
export async function refuseExcludedEntries(
  nodes: NodeSource,
  blobs: BlobSource,
  latest: LatestVersion,
  next: NextVersion,
  signal?: AbortSignal,
): Promise<void> {
  const filesOf = async (tree: BlobHash) =>
    unlessUnusable(storedIgnoreFiles(await TreeReader.open(nodes, tree), blobs));
  const name = formatPath(latest.name);
  const relative = (path: string) => (next.path === '' ? path : path.slice(next.path.length + 1));
  let change: ExclusionChange | undefined;
  let turnEnds = systemClock.monotonic() + turnMilliseconds;
  for await (const { before, after } of diffPath(nodes, latest.tree, next.tree, next.path)) {
    if (before !== undefined && after !== undefined) continue;
    // The writers choose the patterns, so one node may take long.
    if (systemClock.monotonic() > turnEnds) {
      await yieldTurn(signal);
      turnEnds = systemClock.monotonic() + turnMilliseconds;
    }
    change ??= new ExclusionChange(
      { patterns: patternsIn('', latest.omissions?.patterns ?? []), files: await filesOf(latest.tree) },
      { patterns: patternsIn(next.path, next.patterns), files: await filesOf(next.tree) },
    );
    if (after !== undefined) {
      const exposed = await change.exposed(after.path, after.kind === 'directory');
      if (exposed === undefined) continue;
      const refusal =
        relative(exposed) === '' ? folderRefusal(latest.name, next.path) : exposureRefusal(relative(exposed), name);
      // Only a client that may read can refuse before it uploads.
      throw next.mayRead ? refusal : withMessage(refusal, `${refusal.message}. The server already has its content`);
    }
    if (before!.kind === 'directory' || !(await change.staysIgnored(before!.path, false))) continue;
    const path = relative(before!.path) || before!.path;
    const message = next.mayRead
      ? `${name} has ${formatPath(path)} although a ${ignoreFileName} excludes it, and the new version would drop it: keep it with a "!" line in that file, or drop it with --exclude ${quotedPattern('', path)}`
      : `the new version would drop an entry that ${name} has although a ${ignoreFileName} excludes it: a caller that may read is told which`;
    throw new CairnError('failed_precondition', message, { reason: 'excluded_entry' });
  }
}

export function folderRefusal(name: string, folder: string): CairnError {
  const message = `${formatPath(name)} excludes ${formatPath(folder)}: choose another folder, or withdraw the pattern in a sync of the whole`;
  return new CairnError('failed_precondition', message, { reason: 'excluded_entry' });
}
