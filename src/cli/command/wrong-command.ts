// Blobs, named files and named trees each have their own commands. When a command rejects its argument, this module
// checks whether the argument names an item of another kind, and suggests the command for that kind.

import type { Command } from 'commander';
import { systemClock } from '../../base/clock.js';
import { commandLimits } from '../../base/limits/command.js';
import { commandName } from '../../base/node/command-name.js';
import { shellWord } from '../../base/text/shell-word.js';
import { treeSource } from '../../client/blobs/tree-source.js';
import { connect } from '../../client/connect.js';
import { FileClient } from '../../client/files/file-client.js';
import { TreeReader } from '../../format/tree/tree-reader.js';
import type { Connection } from './connection.js';
import { blobOf } from './digest-argument.js';
import { commandPath } from './help.js';

type Kind = 'file' | 'folder' | 'tree' | 'blob';

/** For each command, its equivalent for other kinds. `%` stands for the argument. */
const equivalents: Readonly<Record<string, Partial<Record<Kind, string>>>> = {
  'cairn get': { folder: 'file get -r %', file: 'file get %', tree: 'checkout % DIRECTORY' },
  'cairn stat': { file: 'file info %', tree: 'trees ls %' },
  'cairn rm': { file: 'file rm %', tree: 'trees rm %' },
  'cairn ls': { folder: 'file ls %', file: 'file info %', blob: 'stat %' },
  'cairn cat': { file: 'file get %', blob: 'get %' },
  'cairn checkout': { folder: 'file get -r % -o DIRECTORY', file: 'file get % -o FILE', blob: 'get % -o FILE' },
  'cairn file get -r': { file: 'file get %', tree: 'checkout % DIRECTORY' },
  'cairn file get': { folder: 'file get -r %', tree: 'checkout % DIRECTORY', blob: 'get %' },
  'cairn file info': { folder: 'file ls %', tree: 'trees ls %', blob: 'stat %' },
  'cairn file versions': { tree: 'trees ls %' },
  'cairn file prune': { tree: 'trees prune %' },
  'cairn file rm -r': { file: 'file rm %', tree: 'trees rm %' },
  'cairn file rm': { folder: 'file rm -r %', tree: 'trees rm %', blob: 'rm %' },
  'cairn trees ls': { file: 'file versions %' },
  'cairn trees prune': { file: 'file prune %' },
  'cairn trees rm': { file: 'file rm %' },
};

const nouns: Readonly<Record<Kind, string>> = {
  file: 'a named file',
  folder: 'a folder of files',
  tree: 'a named tree',
  blob: 'a blob',
};

function expectedKind(path: string): Kind {
  if (path.startsWith('cairn file')) return path.endsWith('-r') ? 'folder' : 'file';
  return /^cairn (get|stat|rm)$/.test(path) ? 'blob' : 'tree';
}

/**
 * `rejected` selects among several arguments. Best effort: lookups are not retried, and one that fails or times out
 * yields no suggestion.
 */
export async function suggestCommands(
  command: Command,
  rejected: string | undefined,
  { urls, options }: Connection,
  canceled: AbortSignal,
): Promise<string[]> {
  const path = commandPath(command) + (command.opts().recursive && ['get', 'rm'].includes(command.name()) ? ' -r' : '');
  const candidates = Object.entries(equivalents[path] ?? {}) as [Kind, string][];
  const given: string[] = [command.processedArgs[0] ?? []].flat();
  const argument = given.length === 1 ? given[0] : given.find((text) => text === rejected);
  if (argument === undefined || candidates.length === 0) return [];

  const client = connect(urls, { ...options, retryCount: 0 });
  const files = new FileClient({ addresses: urls, ...options, retryCount: 0 });
  const timeout = new AbortController();
  const cancelTimeout = systemClock.after(commandLimits.unreadyStatusMillisecondsMax, () => timeout.abort());
  const signal = AbortSignal.any([canceled, timeout.signal]);
  const find: Record<Kind, () => Promise<unknown>> = {
    file: () => files.find(argument),
    folder: async () => (await files.folder({ prefix: argument.replace(/\/?$/, '/'), pageSize: 1 })).entries[0],
    tree: async () => (await client.namedTrees()).find(argument, { signal }),
    async blob() {
      const hash = await blobOf({ client, signal }, argument);
      const isTree = await TreeReader.open(treeSource(client, signal), hash).then(Boolean, () => false);
      return isTree ? undefined : (await client.stat([hash], { signal }))[0];
    },
  };
  const aborted = new Promise<undefined>((resolve) => signal.addEventListener('abort', () => resolve(undefined)));
  try {
    const kinds = [expectedKind(path), ...candidates.map(([kind]) => kind)];
    const [expected, ...found] = await Promise.all(
      kinds.map((kind) => Promise.race([find[kind]().catch(() => {}), aborted])),
    );
    // The command suits the argument, so the error is about something else, such as a path or a version.
    if (expected !== undefined) return [];
    const quoted = shellWord(argument);
    return candidates
      .filter((_, index) => found[index] !== undefined)
      .map(
        ([kind, line]) => `${quoted} is ${nouns[kind]}: use \`${commandName()} ${line.replace('%', () => quoted)}\``,
      );
  } finally {
    cancelTimeout();
    files.close();
    client.close();
  }
}
