// cairn cache save and cairn cache restore: files and directories as a cache entry.

import type { Command } from 'commander';
import type { EntryOptions, EntrySum } from '../../client/cache/entry-options.js';
import { addClientCommand, type CommandContext, withContext } from '../command/command-context.js';
import { parseDuration } from '../command/duration.js';
import { addExcludeOptions, type ExcludeFlags, readExcludes } from '../sync/exclude-options.js';
import { exitCodes } from '../terminal/exit-codes.js';
import { count, formatBytes, formatPath } from '../terminal/format.js';

const keyHelp = 'key of the entry, such as ci/npm-3f2a; the part before its last slash is the namespace';
const timeoutHelp = 'limit for the whole command, such as 5m';
const idleTimeoutHelp = 'how long to wait for the server without progress (default: 30s)';

interface EntryFlags {
  /** Both in seconds. */
  readonly timeout?: number;
  readonly idleTimeout?: number;
  readonly requireAll?: boolean;
}

export function addEntryCommands(cache: Command): void {
  const saving = addClientCommand(cache, 'save', {
    summary: 'save files and directories under a key',
    details: [
      'Keeps times, modes, empty directories, hard links and symbolic links, and sends only the chunks that the server lacks. The entry replaces an earlier one of the key, unless the namespace is write-once. A cache evicts the least recently used entries.',
      'A path may have * and **, start with ~/, or start with ! to exclude. Quote such paths. An absent path is a warning, unless all are absent. LINK/. means the directory behind a link.',
    ],
    examples: [
      "cairn cache save ci/npm-3f2a '**/node_modules' '!**/.cache'",
      'cairn cache save ci/cargo-9c1e target ~/.cargo/registry',
    ],
  })
    .argument('<key>', keyHelp)
    .argument('<path...>', 'file, directory or pattern to save')
    .option('--require-all', 'fail if a path is absent, or a pattern matches nothing')
    .option('--timeout <duration>', timeoutHelp, parseDuration)
    .option('--idle-timeout <duration>', idleTimeoutHelp, parseDuration);
  addExcludeOptions(saving, 'skip', 'each <path>').action(withContext(save));
  addClientCommand(cache, 'restore', {
    summary: 'restore files and directories from a key',
    details: [
      'Prints the key that it has restored. The exit code is 0 only for the exact key, and 3 for a miss, a --fallback, or an entry that was saved with a narrower list of paths.',
      'Like tar, it overwrites the files that the entry has, and keeps all others. A failed restore changes nothing. It never writes outside the paths, or through a symbolic link inside them.',
    ],
    examples: ["cairn cache restore ci/npm-3f2a '**/node_modules' '!**/.cache' --fallback ci/npm-"],
  })
    .argument('<key>', keyHelp)
    .argument('<path...>', 'file, directory or pattern to restore, as it was given to "cache save"')
    .option(
      '--fallback <prefix>',
      'after a miss, restore the newest entry whose key starts with this; repeatable, and tried in order',
      (value: string, before: readonly string[] = []) => [...before, value],
    )
    .option(
      '--require-all',
      'restore, but exit with 3, if a path is absent, or if the save has excluded a part of these paths',
    )
    .option('--timeout <duration>', timeoutHelp, parseDuration)
    .option('--idle-timeout <duration>', idleTimeoutHelp, parseDuration)
    .action(withContext(restore));
}

async function save(
  context: CommandContext,
  key: string,
  paths: string[],
  flags: EntryFlags & ExcludeFlags,
): Promise<void> {
  const { client, json, output, log } = context;
  const exclude = (await readExcludes(flags))?.patterns;
  const { result, ...cost } = await measured(context, 'save', flags, (how) =>
    client.saveCache(key, paths, { exclude, requireAll: flags.requireAll, ...how }),
  );
  if (json) output.line(JSON.stringify({ ...result, ...cost }));
  else log(`saved ${describe(result, `${formatBytes(cost.transfer.sentBytes)} sent`, cost.seconds)}`);
}

async function restore(
  context: CommandContext,
  key: string,
  paths: string[],
  flags: EntryFlags & { readonly fallback?: readonly string[] },
): Promise<void> {
  const { client, json, output, log, endWith } = context;
  const { result, ...cost } = await measured(context, 'restore', flags, (how) =>
    client.restoreCache(key, paths, {
      fallbacks: flags.fallback?.flatMap((lines) => lines.match(/[^\r\n]+/g) ?? lines),
      requireAll: flags.requireAll,
      ...how,
    }),
  );
  if (!result?.isExact) endWith(exitCodes.notFound);
  if (json) return output.line(JSON.stringify({ key: null, isExact: false, ...result, ...cost }));
  if (result === undefined) return log(`cache miss for ${key}: nothing was restored`);
  const what = describe(result, `${formatBytes(cost.transfer.receivedBytes)} received`, cost.seconds);
  log(
    result.isExact
      ? `restored ${what}`
      : `cache miss for ${key}; restored the ${result.key === key ? 'narrower entry' : 'fallback'} ${what}`,
  );
  output.line(formatPath(result.key));
}

async function measured<T>(
  context: CommandContext,
  label: string,
  { timeout, idleTimeout }: EntryFlags,
  work: (options: EntryOptions) => Promise<T>,
) {
  const { client, clock, signal, log } = context;
  const startedAt = clock.monotonic();
  const progress = context.startProgress(label);
  let [done, total] = [0, 0];
  const onProgress = (doneBytes: number, totalBytes: number) => {
    progress.expect(totalBytes - total);
    progress.advance(doneBytes - done);
    [done, total] = [doneBytes, totalBytes];
  };
  const onWarning = (message: string) => log(`warning: ${message}`);
  const totalTimeoutMilliseconds = timeout && timeout * 1000;
  const idleTimeoutMilliseconds = idleTimeout && idleTimeout * 1000;
  const result = await work({
    signal,
    idleTimeoutMilliseconds,
    totalTimeoutMilliseconds,
    onProgress,
    onWarning,
  }).finally(() => progress.stop());
  return { result, transfer: client.traffic(), seconds: (clock.monotonic() - startedAt) / 1000 };
}

function describe({ key, files, bytes }: EntrySum, moved: string, seconds: number): string {
  return `${key}: ${count(files, 'file', 'files')} (${formatBytes(bytes)}), ${moved}, in ${seconds.toFixed(1)} s`;
}
