// cairn backup: copies all that a running server has to a directory or a bucket, from where `cairn restore` brings it back.

import { hostname } from 'node:os';
import type { Command } from 'commander';
import type { BackupPlace } from '../backup/backup-place.js';
import { formatTime } from '../base/clock.js';
import type { Digest } from '../base/digest.js';
import { errorCode } from '../base/errors.js';
import type { KeepRule } from '../base/keep-rule.js';
import type { CairnClient } from '../client/cairn-client.js';
import type { NamedTree } from '../named-tree/tree-name-rows.js';
import { addSharedOptions, type CommandContext, runCommand } from './command/command-context.js';
import { expandHome } from './command/expand-home.js';
import { formatPath } from './command/format.js';
import { addKeepRule, type KeepFlags, keepRuleOf } from './command/keep-options.js';
import { loadServer } from './command/load-server.js';
import { damagedAt } from './damaged-blobs.js';
import { readerAt } from './move-blobs.js';

interface BackupFlags extends KeepFlags {
  readonly list?: boolean;
}

/** Help text for where backups are. */
export const placeHelp = 'a directory that has nothing else, or s3://BUCKET/FOLDER';

export function addBackupCommand(program: Command): void {
  addKeepRule(addSharedOptions(program.command('backup')), 'backup')
    .description(
      'copy all that a running server has, as it is now; only what the last backup has not; prints it as --list does',
    )
    .argument('<place>', placeHelp, expandHome)
    .option('--list', 'only print "number<tab>time<tab>bytes<tab>host" for every backup there, the newest first')
    .action((place: string, flags: BackupFlags, command: Command) =>
      runCommand(command, async (context) => {
        const { list = false, keepLast, keepDaily, keepWeekly, keepMonthly } = flags;
        const keepsAll = [keepLast, keepDaily, keepWeekly, keepMonthly].every((count) => count === undefined);
        const rule = keepsAll ? undefined : keepRuleOf(flags);
        const take = () =>
          withPlace(place, true, async (opened) => {
            show(context, await backUp(context, opened));
            if (rule !== undefined) await opened.prune(rule);
          });
        if (list) {
          await withPlace(place, false, async (opened) => {
            for await (const each of opened.list()) show(context, each);
          });
        } else {
          await take().catch(async (error) => {
            if (rule === undefined || errorCode(error) !== 'no_space' || !(await makeRoom(place, rule))) throw error;
            context.note('the place is full: old backups were removed before there was a new one');
            await take();
          });
        }
      }),
    );
}

/** `isWritten`: see `openPlace`. */
export async function withPlace(
  place: string,
  isWritten: boolean,
  work: (opened: BackupPlace) => Promise<void>,
): Promise<void> {
  const { openPlace } = await loadServer(() => import('../server/backup/open-place.js'));
  const opened = await openPlace(place, isWritten);
  try {
    await work(opened);
  } finally {
    await opened.close();
  }
}

/** False if there is nothing to remove. */
async function makeRoom(place: string, rule: KeepRule): Promise<boolean> {
  let count = 0;
  await withPlace(place, true, async (opened) => {
    count = await opened.makeRoom(rule);
  });
  return count > 0;
}

async function backUp({ client, clock, signal, startProgress, fail }: CommandContext, place: BackupPlace) {
  const { takeBackup } = await import('../backup/take-backup.js');
  const { rootKinds } = await import('../server/root-kinds.js');
  const progress = startProgress('copying');
  try {
    const source = await sourceOf(client, signal);
    return await takeBackup({
      source,
      place,
      kinds: rootKinds,
      clock,
      host: hostname(),
      signal,
      progress,
      onLoss: fail,
    });
  } finally {
    progress.stop();
  }
}

async function sourceOf(client: CairnClient, signal: AbortSignal) {
  const retention = await client.retention();
  return {
    ...readerAt(client, signal),
    kv: await client.metadata({ withAccounts: true }),
    notes: () => retention.notes({ signal }),
    list: ({ partsOnly }: { readonly partsOnly: boolean }) => client.list({ partsOnly, signal }),
    damaged: (vanished: readonly Digest[]) => damagedAt(client, signal, vanished),
    holdAll: (onLost: () => void) => retention.holdParts({ all: true, signal, onLost }),
  };
}

function show({ output, json }: CommandContext, { version, storedAt, fileBytes, host }: NamedTree): void {
  const time = formatTime(storedAt);
  if (json) output.line(JSON.stringify({ number: version, time, bytes: fileBytes, host }));
  else output.line([version, time, fileBytes, formatPath(host)].join('\t'));
}
