// cairn restore: brings back what `cairn backup` has copied: everything, into an empty data directory or an empty running server, or
// single names into a server that has others.

import { hostname } from 'node:os';
import type { Command } from 'commander';
import type { BackupPlace } from '../backup/backup-place.js';
import type { Moment } from '../backup/moment.js';
import type { RestoreTarget } from '../backup/restore-all.js';
import { type Digest, formatHash } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { placeHelp, withPlace } from './backup.js';
import { addSharedOptions, type CommandContext, runCommand } from './command/command-context.js';
import { expandHome } from './command/expand-home.js';
import { count, formatPath } from './command/format.js';
import { loadServer } from './command/load-server.js';

interface RestoreFlags {
  readonly data?: string;
  readonly at?: string;
}

export function addRestoreCommand(program: Command): void {
  addSharedOptions(program.command('restore'))
    .description(
      'bring back what a backup has: everything, into an empty data directory or an empty server; or single names, as new versions',
    )
    .argument('<place>', placeHelp, expandHome)
    .argument('[name...]', 'of trees and files, which the running server gets; a tree also as docs@3')
    .option(
      '--data <directory>',
      'make this the data directory of a server that is to start; without it, one that runs gets all',
    )
    .option('--at <which>', 'the number of a backup, or the last one of a day, as 2026-01-05 (default: the newest)')
    .action((place: string, names: string[], { data, at }: RestoreFlags, command: Command) =>
      runCommand(command, async (context) => {
        if (data !== undefined && names.length > 0) {
          throw new CairnError('invalid_argument', 'single names go to a running server: leave out --data');
        }
        const { Moment } = await import('../backup/moment.js');
        await withPlace(place, false, async (opened) => {
          const moment = await Moment.open(opened.store, await opened.find(at));
          if (names.length > 0) await restoreNames(context, opened, moment, names);
          else if (data === undefined)
            await intoServer(context, (to) => restoreEverything(context, opened, moment, to));
          else await intoDirectory(data, (to) => restoreEverything(context, opened, moment, to));
        });
      }),
    );
}

async function restoreEverything(
  { signal, startProgress, fail }: CommandContext,
  { store }: BackupPlace,
  moment: Moment,
  to: RestoreTarget,
): Promise<void> {
  const { restoreAll } = await import('../backup/restore-all.js');
  const progress = startProgress('restoring');
  const lostCount = await restoreAll({ moment, from: store, to, signal, progress }).finally(() => progress.stop());
  if (lostCount > 0) {
    const lost = count(lostCount, 'blob is', 'blobs are');
    fail(new CairnError('corrupt', `${lost} damaged in the backup, and missing now; all others were restored`));
  }
}

async function intoDirectory(data: string, work: (to: RestoreTarget) => Promise<void>): Promise<void> {
  const { openStopped, trustMetadata } = await loadServer(() => import('../server/backup/open-place.js'));
  const { close, ...stores } = await openStopped(data);
  try {
    await work({ ...stores, isRunning: false });
    await trustMetadata(data, stores.kv);
  } finally {
    await close();
  }
}

/** Parts stay until the names are there that need them. */
async function intoServer(
  { client, signal }: CommandContext,
  work: (to: RestoreTarget) => Promise<void>,
): Promise<void> {
  const { RemoteStore } = await import('../client/remote-store.js');
  const release = await (await client.retention()).holdParts({ signal });
  try {
    const store = new RemoteStore({ client, durability: 'disk' });
    await work({ store, kv: await client.metadata(), isRunning: true });
  } finally {
    release();
  }
}

async function restoreNames(
  context: CommandContext,
  { store }: BackupPlace,
  moment: Moment,
  names: readonly string[],
): Promise<void> {
  const { clock, signal, output, json, fail, startProgress } = context;
  const { findFile, findTree } = await import('../backup/restore-name.js');
  const { copyBlobs, readerOf } = await import('../backup/copy-blobs.js');
  const show = (kind: 'tree' | 'file', name: string, version: number) =>
    output.line(json ? JSON.stringify({ kind, name, version }) : [kind, formatPath(name), version].join('\t'));
  for (const text of names) {
    const [tree, file] = [await findTree(store, moment, text), await findFile(store, moment, text, clock)];
    if (tree === undefined && file === undefined) {
      fail(new CairnError('not_found', `the backup has no tree and no file named ${JSON.stringify(text)}`), {
        name: text,
      });
    }
    if (tree !== undefined) {
      const progress = startProgress(formatPath(tree.name));
      await intoServer(context, async (to) => {
        const onLost = ({ hash }: Digest) =>
          fail(new CairnError('corrupt', `${formatHash(hash)} is damaged in the backup, or missing`));
        const copy = { from: readerOf(store), to: to.store, part: true, signal, progress, onLost } as const;
        await copyBlobs(copy, tree.blobs()).finally(() => progress.stop());
        const trees = await context.client.namedTrees();
        const { version } = await trees.set(tree.name, tree.tree, { host: hostname(), signal });
        show('tree', tree.name, version);
      });
    }
    if (file !== undefined) {
      const { urls, options } = context.connection;
      const { FileClient } = await import('../client/files/file-client.js');
      const files = new FileClient({ addresses: urls, ...options });
      try {
        const { size, contentType } = file;
        const { version } = await files.uploadStream(text, size, file.pieces(), { contentType, signal });
        show('file', text, version);
      } finally {
        files.close();
      }
    }
  }
}
