// cairn sync: stores a directory as a tree and prints its digest. Entries that a tree cannot contain (sockets,
// non-UTF-8 names, links that escape it) and unreadable files are reported and skipped, with exit code 1.

import { existsSync, statSync } from 'node:fs';
import { resolve } from 'node:path';
import { type Command, Option } from 'commander';
import { type BlobHash, formatHash, hashesEqual, withheldHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { commandName } from '../../base/node/command-name.js';
import { folderArgument } from '../../client/arguments.js';
import type { NamedTree } from '../../client/services/named-tree-client.js';
import { refuseExposed } from '../../client/sync/exposed-paths.js';
import { withIgnoreFiles } from '../../client/sync/ignore-file.js';
import { syncWithName } from '../../client/sync/named-sync.js';
import { realDirectory } from '../../client/sync/real-directory.js';
import { saveOmissions } from '../../client/sync/saved-omissions.js';
import { statCachePath } from '../../client/sync/stat-cache.js';
import { describeUnmatched, type Excludes, omissionsOf } from '../../client/sync/sync-excludes.js';
import { SyncReader } from '../../client/sync/sync-reader.js';
import { type SyncDeps, type SyncResult, syncDirectory } from '../../client/sync/sync-run.js';
import type { RemovedEntries } from '../../format/tree/removed-entries.js';
import { checkTreeName } from '../../names/tree/tree-reference.js';
import { addClientCommand, type CommandContext, withContext } from '../command/command-context.js';
import { addReplicasOption, minReplicasOf, type ReplicasFlags } from '../command/replicas-option.js';
import { keepHeapSmall } from '../command/small-heap.js';
import { treeOf } from '../command/tree-argument.js';
import {
  addVersionOptions,
  logRemoved,
  replaceHelp,
  type VersionFlags,
  versionOptionsOf,
} from '../command/version-options.js';
import { addDeltaOption, likeOf } from '../delta/delta-options.js';
import { TransferMeter } from '../delta/transfer-meter.js';
import { formatBytes, parseCount } from '../terminal/format.js';
import type { Progress } from '../terminal/progress.js';
import { addExcludeOptions, type ExcludeFlags, readExcludes } from './exclude-options.js';
import { RestlessFiles } from './restless-files.js';
import { SyncReports } from './sync-reports.js';

/** Files at the top of the build directories of CMake, Ninja and cargo. */
const buildMarks = ['CMakeCache.txt', '.ninja_log', '.rustc_info.json'];

interface SyncFlags extends ExcludeFlags, ReplicasFlags, VersionFlags {
  readonly name?: string;
  readonly into?: string;
  readonly ifUnmoved?: boolean;
  readonly replace?: boolean;
  readonly maxRemoved?: string;
  readonly like?: string;
  readonly watch?: boolean;
  readonly dryRun?: boolean;
  readonly times?: boolean;
  readonly followLinks?: boolean;
  readonly cache: boolean;
}

export function addSyncCommand(program: Command): void {
  const command = addClientCommand(program, 'sync', {
    summary: 'upload a directory as a tree',
    details: [
      'Uploads only the blobs that the server lacks, and prints the digest of the tree. Entries that cannot be read or stored are reported and skipped, and the exit code is 1. A named version is still stored, and marked as incomplete. So is a version with a file that a program rewrote during the sync.',
      'Of a changed file it sends only the chunks that an earlier tree lacks: the latest version of the name, or else the last sync or checkout of the directory. The bytes that the summary calls saved are traffic, not space on the server.',
      'A file .cairnignore in any folder works like a .gitignore. The command fails if it would add an entry that the latest version or the last sync of the directory excluded; --exclude "!PATH" publishes it.',
      'Without --into, a new version has only what the directory has. The command names the paths that it removes. It fails if that would drop an edit that the directory has not seen, or empty or halve the name. A named sync records its version in .cairn, as the base of the directory. To cache dependencies or a build directory, use "cairn cache save".',
    ],
    examples: [
      'cairn sync ./site --name site',
      'cairn sync today --name sales --into 2026/01/05 --message Monday',
      'cairn sync . --exclude node_modules --exclude .git --watch',
    ],
  })
    .argument('<directory>', 'directory to upload')
    .option('--name <name>', 'store the tree as the next version of this name; see "cairn trees"')
    .option('--into <path>', 'with --name: replace only this folder of the latest version, and keep the rest');
  addVersionOptions(command, 'with --name: ')
    .option('--replace', `with --name: ${replaceHelp}`)
    .addOption(
      new Option(
        '--if-unmoved',
        "with --name: fail if others have changed the name, or the folder of --into, since the directory's last checkout or sync",
      ).conflicts('ifVersion'),
    )
    .option('--max-removed <count>', 'with --name: fail if the new version would lack more entries of the one before')
    .option('--like <tree>', 'send changed files as differences from this tree')
    .option('--times', 'record modification times, which checkout restores; this changes the digest')
    .addOption(
      // A watch would not see a change behind a link.
      new Option(
        '--follow-links',
        'store the files and directories that symbolic links lead to, instead of the links',
      ).conflicts('watch'),
    )
    .option('--watch', 'keep running, and sync again whenever the directory changes')
    .option('--dry-run', 'print "upload path" for each file that would be uploaded, and store nothing')
    .option('--no-cache', 'hash every file, even if it appears unchanged since the last sync');
  addReplicasOption(addExcludeOptions(addDeltaOption(command), 'skip')).action(withContext(sync));
}

async function sync(context: CommandContext, name: string, flags: SyncFlags): Promise<void> {
  if (flags.name !== undefined) checkTreeName(flags.name);
  const path = resolve(name);
  if (isFile(path)) {
    const advice = `use \`${commandName()} put\` to store it as a blob, or \`${commandName()} file put\` to store it by name`;
    throw new CairnError('failed_precondition', `${name} is a file, not a directory: ${advice}`);
  }
  realDirectory(path);
  const version = versionOf(flags);
  if (!flags.times) warnOfBuildDirectory(context, path);
  const copiesMin = minReplicasOf(flags);
  const patterns = (await readExcludes(flags))?.patterns ?? [];
  let excludes: Excludes | undefined;
  const like = await likeOf(context, flags.like, (text) => treeOf(context, text));
  keepHeapSmall(context.clock);
  const reports = new SyncReports(context);
  const reader = new SyncReader();
  let last: Synced | undefined;
  /** Resolves the path again for each run, because a watched directory may be replaced, and so may its ignore file. */
  const parts = async () => {
    const directory = realDirectory(path);
    const { client, clock, signal } = context;
    excludes = await withIgnoreFiles({ client, signal, directory, name: flags.name, into: version.into }, patterns);
    const { onProblem, onChanged, onWarning } = reports;
    const memory = flags.cache ? statCachePath(directory) : undefined;
    const { times } = flags;
    return {
      client,
      clock,
      signal,
      reader,
      directory,
      memory,
      times,
      followsLinks: flags.followLinks,
      copiesMin,
      ...version,
      excludes,
      // In a watch, later runs start from the previous one.
      like: last === undefined ? like : undefined,
      onProblem,
      onChanged,
      onWarning,
    };
  };
  const run = async (watch?: Pick<SyncDeps, 'onDirectory' | 'onChanged' | 'isResting'>) => {
    const isFirst = last === undefined;
    reports.beginRun();
    const previous = { keepsUnread: watch !== undefined, last: last?.storedTree, lastChangedPaths: last?.changedPaths };
    last = await syncOnce(context, { ...(await parts()), ...watch, ...previous }, flags.name, last?.tree);
    if (isFirst) warnOfUnmatched(context, excludes);
    // Flush, so that a consumer gets the digest while the watch continues.
    await context.output.flush();
  };
  try {
    if (flags.dryRun) {
      if (flags.watch) throw new CairnError('invalid_argument', '--dry-run and --watch are mutually exclusive');
      await (await import('./dry-run.js')).dryRun(context, await parts(), flags.name);
      warnOfUnmatched(context, excludes);
    } else if (flags.watch) {
      const { keepInSync } = await import('./sync-watch.js');
      const { clock, signal, log } = context;
      const isExcluded = (file: string, isDirectory: boolean) => {
        try {
          return excludes?.isExcluded(file, isDirectory) ?? false;
        } catch {
          // The next run reports the unusable ignore file.
          return false;
        }
      };
      const restless = new RestlessFiles(clock);
      const isResting = (file: string, absolute: string) => restless.isResting(file, absolute);
      const onChanged = (file: string) => {
        restless.add(file);
        reports.onChanged(file);
      };
      await keepInSync({
        clock,
        signal,
        log,
        isExcluded,
        name: path,
        run: async (onDirectory) => {
          await run({ onDirectory, onChanged, isResting });
          return { isUnfinished: restless.takeResting() };
        },
      });
    } else await run();
  } finally {
    await reader.close();
  }
}

function versionOf(
  flags: SyncFlags,
): Pick<SyncDeps, 'expectedVersion' | 'ifUnmoved' | 'replace' | 'into' | 'maxRemoved' | 'message'> {
  const { name, watch, ifVersion, ifUnmoved, replace, into, maxRemoved, message } = flags;
  if (ifVersion !== undefined && (name === undefined || watch))
    throw new CairnError('invalid_argument', '--if-version requires --name, and excludes --watch');
  if (name === undefined && [ifUnmoved, replace, into, maxRemoved, message].some((value) => value !== undefined))
    throw new CairnError(
      'invalid_argument',
      '--into, --replace, --if-unmoved, --max-removed and --message require --name',
    );
  return {
    ...versionOptionsOf(flags),
    ifUnmoved,
    replace,
    into: into === undefined ? undefined : folderArgument(into, '--into'),
    maxRemoved: maxRemoved === undefined ? undefined : parseCount(maxRemoved, '--max-removed'),
  };
}

function warnOfBuildDirectory({ log }: CommandContext, path: string): void {
  if (!buildMarks.some((name) => existsSync(`${path}/${name}`))) return;
  log(
    `warning: this looks like a build directory, whose outputs a checkout would make look up to date: use \`${commandName()} cache save\`, or pass --times`,
  );
}

type Synced = SyncResult & { readonly storedTree: BlobHash };

/** Runs one sync. Names the tree and prints the result, unless it equals the tree of the last run. */
async function syncOnce(
  context: CommandContext,
  deps: Omit<SyncDeps, keyof Progress>,
  name: string | undefined,
  last: BlobHash | undefined,
): Promise<Synced> {
  const { directory, onWarning } = deps;
  const startedAt = context.clock.monotonic();
  const progress = context.startProgress('sync');
  const meter = new TransferMeter(context.client, 'sent');
  try {
    const syncDeps = {
      ...deps,
      onReused: meter.onReused,
      expect: (bytes: number) => progress.expect(bytes),
      advance: (bytes: number) => progress.advance(bytes),
    };
    if (name === undefined && last === undefined) await refuseExposed(deps, undefined);
    const {
      result,
      named,
      storedTree = result.tree,
    } = name === undefined
      ? { result: await syncDirectory(syncDeps), named: undefined, storedTree: undefined }
      : await syncWithName(syncDeps, name, last);
    progress.stop();
    await saveOmissions(directory, omissionsOf(deps.excludes, result), (message) => onWarning(directory, message));
    const isOld = last !== undefined && hashesEqual(last, result.tree);
    if (!isOld) report(context, result, named, meter, (context.clock.monotonic() - startedAt) / 1000);
    return { ...result, storedTree };
  } finally {
    progress.stop();
  }
}

function report(
  context: CommandContext,
  result: SyncResult & Partial<RemovedEntries>,
  named: NamedTree | undefined,
  meter: TransferMeter,
  seconds: number,
): void {
  const { json, log, output } = context;
  const tree = named?.tree ?? result.tree;
  const { files, bytes, blobsMissing, blobsUploaded, bytesUploaded, problems, removed = 0, removedPaths = [] } = result;
  const isIncomplete = problems + result.changedPaths.length > 0;
  if (json) {
    output.line(
      JSON.stringify({
        ...result,
        // Each has been reported in a line of its own.
        skippedPaths: undefined,
        unreadPaths: undefined,
        changedPaths: undefined,
        incomplete: isIncomplete || undefined,
        tree: formatHash(tree),
        name: named?.name,
        version: named?.version,
        transfer: meter.counts(),
        seconds,
      }),
    );
    return;
  }
  logRemoved(context, { removed, removedPaths });
  const leftOut = (problems === 0 ? '' : `, ${problems} left out`) + (removed === 0 ? '' : `, ${removed} removed`);
  const mark = isIncomplete ? ' (incomplete)' : '';
  const asVersion = named === undefined ? '' : `, as ${named.name}@${named.version}${mark}`;
  log(
    `sync ${files} ${files === 1 ? 'file' : 'files'} (${formatBytes(bytes)})${leftOut}: ` +
      `${blobsMissing} blobs missing, ${blobsUploaded} uploaded (${meter.describe(bytesUploaded)}), in ${seconds.toFixed(2)} s${asVersion}`,
  );
  if (!hashesEqual(tree, withheldHash)) output.line(formatHash(tree));
}

/** Warns of patterns that matched nothing. A typo would otherwise silently upload what it should exclude. */
function warnOfUnmatched({ log }: CommandContext, excludes: Excludes | undefined): void {
  const unmatched = excludes?.unmatched ?? [];
  if (unmatched.length === 0) return;
  log(`warning: ${describeUnmatched(unmatched)}`, { patterns: unmatched });
}

function isFile(path: string): boolean {
  try {
    return statSync(path).isFile();
  } catch {
    return false;
  }
}
