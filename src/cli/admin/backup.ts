// cairn backup: takes, lists, checks and prunes incremental backups in a directory or bucket.

import { hostname } from 'node:os';
import type { Command } from 'commander';
import { summarizeNames } from '../../backup/left-out.js';
import type { BackupRepository } from '../../backup/repository.js';
import { formatTime } from '../../base/clock.js';
import { type Digest, emptyDigest, formatHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import type { KeepRule } from '../../base/names/keep-rule.js';
import type { CairnClient } from '../../client/cairn-client.js';
import type { KvStore } from '../../meta/kv.js';
import type { NamedTree } from '../../names/tree/tree-name-rows.js';
import { addClientCommand, type CommandContext, withBackgroundContext } from '../command/command-context.js';
import { expandHome } from '../command/expand-home.js';
import { addKeepRule, hasKeepRule, type KeepFlags, keepRuleOf } from '../command/keep-options.js';
import { loadServer } from '../command/load-server.js';
import { count, formatBytes, formatPath } from '../terminal/format.js';
import { damagedAt } from './damaged-blobs.js';
import { wholeHelp } from './scrub.js';
import { sourceAt } from './server-copies.js';

interface BackupFlags extends KeepFlags {
  readonly list?: boolean;
  readonly contents?: boolean;
  readonly check?: boolean;
  readonly whole?: boolean;
  readonly at?: string;
  readonly init?: boolean;
  readonly acceptRollback?: boolean;
  readonly takeBack?: boolean;
  readonly trustMetadata?: boolean;
}

export const repositoryHelp = 'backup repository: a dedicated directory, or s3://BUCKET/PREFIX';
export const atHelp = 'backup number, or a date such as 2026-01-05 for the last backup of that day (default: latest)';

export function addBackupCommand(program: Command): void {
  const backup = addClientCommand(program, 'backup', {
    summary: 'take an incremental backup of a running server',
    details: [
      'Copies a snapshot of the server into the repository, skipping blobs that the repository has, and prints the new backup in the format of --list. With --keep options, it then prunes the backups that no rule keeps.',
    ],
    examples: [
      'cairn backup /mnt/backup --keep-daily 7 --keep-weekly 4',
      'cairn backup s3://backups/cairn --list',
      'cairn backup /mnt/backup --check',
    ],
  })
    .argument('<repository>', repositoryHelp, expandHome)
    .option('--list', 'list the backups instead, newest first, as "number<tab>time<tab>bytes<tab>host"')
    .option('--contents', 'list the items of a backup instead, as "kind<tab>name"')
    .option('--at <backup>', `with --contents: ${atHelp}`)
    .option('--check', 'read all backups instead and report damage; the next backup repairs what it can')
    .option('--whole', `with --check: ${wholeHelp}`)
    .option('--trust-metadata', 'let a repository with doubtful metadata prune again instead, if it lacks no snapshot')
    .option('--init', 'create a repository although the server has been backed up to this place before')
    .option('--accept-rollback', 'resume pruning although the server was rolled back to before one of the backups')
    .option('--take-back', 'take the repository back from a restored server that has taken it over; prunes nothing');
  addKeepRule(backup, 'backup').action(
    withBackgroundContext(async (context, repository: string, flags: BackupFlags) => {
      const { list, contents, check, whole, at, trustMetadata } = flags;
      if (whole && !check) throw new CairnError('invalid_argument', '--whole requires --check');
      if ([list, contents, check, trustMetadata].filter(Boolean).length > 1 || (at !== undefined && !contents)) {
        throw new CairnError(
          'invalid_argument',
          '--list, --contents, --check and --trust-metadata are mutually exclusive, and --at requires --contents',
        );
      }
      const rule = hasKeepRule(flags) ? keepRuleOf(flags) : undefined;
      if (check) await checkRepository(context, repository, whole);
      else if (trustMetadata) await trustRepository(context, repository);
      else if (contents)
        await withRepository(context, repository, false, (opened) => showContents(context, opened, at));
      else if (list) {
        await withRepository(context, repository, false, async (opened) => {
          for await (const each of opened.list()) show(context, each);
        });
      } else {
        const isTrusted = rule === undefined || (await mayPrune(context));
        const server = await context.client.metadata();
        const prunes = await withRepositoryOf(context, server, repository, flags, async (opened) => {
          const wasOwner = await claim(context, server, opened, flags.takeBack === true);
          const isCurrent =
            isTrusted && (await isServerCurrent(context, server, opened, flags.acceptRollback === true));
          if (opened.isDistrusted && rule !== undefined) {
            const message = "no backup is pruned, because the repository's metadata may lack snapshots";
            context.fail(new CairnError('failed_precondition', message));
          }
          return isCurrent && wasOwner && !opened.isDistrusted;
        });
        await backUpMakingSpace(context, repository, prunes ? rule : undefined);
      }
    }),
  );
}

/** False if the server has lost metadata or log records: a backup of it must not displace backups that have them. */
async function mayPrune({ client, signal, fail }: CommandContext): Promise<boolean> {
  try {
    await (await client.retention()).checkMetadata({ signal });
    return true;
  } catch (cause) {
    const code = errorCode(cause);
    if (code !== 'failed_precondition' && code !== 'corrupt') throw cause;
    fail(
      new CairnError(code, `no backup is pruned because of a problem on the server: ${(cause as Error).message}`, {
        cause,
      }),
    );
    return false;
  }
}

type ServerMetadata = Pick<KvStore, 'get' | 'txn'>;

/** Creates a missing repository only in a place that is new to the server, or with `init`. */
async function withRepositoryOf<T>(
  { log }: CommandContext,
  server: ServerMetadata,
  repository: string,
  { init }: BackupFlags,
  work: (opened: BackupRepository) => Promise<T>,
): Promise<T> {
  const { isKnownPlace, rememberPlace } = await import('../../backup/known-places.js');
  const isKnown = await isKnownPlace(server, repository);
  let isNew = false;
  const beforeCreating = () => {
    if (isKnown && !init) refuseNewRepository(repository);
    isNew = true;
  };
  return withRepository({ log, beforeCreating }, repository, true, async (opened) => {
    if (isNew) log(`created a repository in ${formatPath(repository)}`);
    const result = await work(opened);
    if (!isKnown) await rememberPlace(server, repository);
    return result;
  });
}

function refuseNewRepository(repository: string): never {
  const remedy = repository.startsWith('s3://') ? 'check the endpoint and the bucket' : 'mount its disk';
  const message = `${formatPath(repository)} had a repository, and has none now: ${remedy}, or pass --init`;
  throw new CairnError('failed_precondition', message);
}

/** False if this backup takes the repository over. It must not displace the other server's, since this may be a drill. */
async function claim(
  { log }: CommandContext,
  server: ServerMetadata,
  repository: BackupRepository,
  takesBack: boolean,
): Promise<boolean> {
  const { claimRepository } = await import('../../backup/backup-count.js');
  await claimRepository(server, repository, takesBack);
  const previous = await repository.previousOwner();
  if (previous === undefined) return true;
  log(
    `this backup takes the repository over from ${previous}, and prunes nothing; that server can back up into it only with --take-back`,
  );
  return false;
}

/**
 * False if the server's whole data directory was rolled back. The repository records that until the operator accepts
 * it.
 */
async function isServerCurrent(
  { fail }: CommandContext,
  server: ServerMetadata,
  repository: BackupRepository,
  isAccepted: boolean,
): Promise<boolean> {
  const { countBackup } = await import('../../backup/backup-count.js');
  const [found, marked] = [await countBackup(server, repository), await repository.newerBackup()];
  const newer = isAccepted ? undefined : (marked ?? found);
  if (newer !== marked) await repository.markNewer(newer);
  if (newer === undefined) return true;
  const message =
    `no backup is pruned: the server was rolled back and may lack data that backup ${newer} has. ` +
    `Restore what you need with --at ${newer}, and then back up once with --accept-rollback`;
  fail(new CairnError('failed_precondition', message));
  return false;
}

/** If the repository is full, deletes orphans of failed runs and retries, then prunes ahead of time and retries. */
async function backUpMakingSpace(
  context: CommandContext,
  repository: string,
  rule: KeepRule | undefined,
): Promise<void> {
  const remedies = [
    {
      message: 'deleted the orphaned data of failed backups',
      apply: (opened: BackupRepository) => opened.deleteOrphans(),
    },
    {
      message: 'pruned old backups before taking the new one',
      apply: async (opened: BackupRepository) => (rule === undefined ? 0 : opened.makeSpace(rule)),
    },
  ];
  let applied: string | undefined;
  for (;;) {
    try {
      await withRepository(context, repository, true, async (opened) => {
        show(context, await backUp(context, opened));
        if (rule !== undefined) await opened.prune(rule);
        await opened.finish();
      });
      if (applied !== undefined) context.log(`the repository is full: ${applied}`);
      return;
    } catch (error) {
      if (errorCode(error) !== 'no_space') throw error;
      const hasSpace = await withRepository(context, repository, true, async (opened) => {
        for (let remedy = remedies.shift(); remedy !== undefined; remedy = remedies.shift()) {
          if ((await remedy.apply(opened)) === 0) continue;
          applied = remedy.message;
          return true;
        }
        await opened.deleteOrphans();
        return false;
      });
      if (hasSpace) continue;
      if (applied !== undefined) context.log(`the repository is full: ${applied}`);
      throw error;
    }
  }
}

async function checkRepository(context: CommandContext, repository: string, whole: boolean | undefined): Promise<void> {
  const { signal, startProgress, log, fail, output, json } = context;
  const progress = startProgress('checking');
  let hasFlaws = false;
  const onFlaw = (message: string) => {
    hasFlaws = true;
    fail(new CairnError('corrupt', message));
  };
  const { damaged, errors, usage } = await withRepository({ log, onFlaw }, repository, false, async (opened) => {
    await opened.find();
    return { usage: await opened.store.usage(), ...(await opened.check(signal, progress, whole)) };
  }).finally(() => progress.stop());
  for (const error of errors) fail(error);
  const isIntact = errors.length === 0 && !hasFlaws;
  const damage = errors.length > 0 ? 'some backups are damaged' : 'the damage is only in the files named above';
  const result = isIntact ? 'all backups are intact' : damage;
  if (json) output.line(JSON.stringify({ ...usage, damaged: damaged.length, whole: isIntact }));
  else output.line(`${count(usage.blobs, 'blob', 'blobs')}, ${formatBytes(usage.bytes)}: ${result}`);
  if (damaged.length === 0 || !repository.startsWith('s3://')) return;
  // A bucket opened read-only cannot record damage, so reopen it for writing: the next backup repairs what is recorded.
  await withRepository(context, repository, true, (opened) => opened.verify(damaged, signal, { whole }));
}

async function trustRepository(context: CommandContext, repository: string): Promise<void> {
  const { trustMetadata } = await import('../../backup/trust-metadata.js');
  const { dataKinds } = await import('../../server/data-kinds.js');
  await withRepository(context, repository, false, (opened) => trustMetadata(opened, dataKinds));
  context.log('the repository trusts its metadata, so backups may prune it');
}

async function showContents(
  { output, json, fail }: CommandContext,
  repository: BackupRepository,
  at: string | undefined,
): Promise<void> {
  const { dataKinds } = await import('../../server/data-kinds.js');
  const { view } = await repository.openSnapshot(at, fail);
  for (const kind of dataKinds.all) {
    for await (const name of kind.list(view)) {
      if (json) output.line(JSON.stringify({ kind: kind.name, name }));
      else output.row({ KIND: kind.name, NAME: formatPath(name) });
      await output.ready();
    }
  }
}

interface RepositoryHooks extends Pick<CommandContext, 'log'> {
  /** Takes the damage that the repository has survived, which is otherwise logged. */
  readonly onFlaw?: (message: string) => void;
  /** Without it, a missing repository is never created. */
  readonly beforeCreating?: () => void;
}

/** `isWritten`: see `openRepository`. */
export async function withRepository<T>(
  hooks: RepositoryHooks,
  repository: string,
  isWritten: boolean,
  work: (opened: BackupRepository) => Promise<T>,
): Promise<T> {
  const { log, onFlaw = log, beforeCreating = () => refuseNewRepository(repository) } = hooks;
  const { openRepository } = await loadServer(() => import('../../server/offline/backup/open-repository.js'));
  const opened = await openRepository(repository, isWritten, { onWarning: log, onFlaw, beforeCreating });
  try {
    return await work(opened);
  } finally {
    await opened.close();
  }
}

async function backUp(context: CommandContext, repository: BackupRepository) {
  const { client, clock, signal, startProgress, log } = context;
  let isComplete = true;
  const fail = (error: CairnError) => {
    isComplete = false;
    context.fail(error);
  };
  const { recordBackup } = await import('../../backup/last-backup.js');
  const { takeBackup } = await import('../../backup/take-backup.js');
  const { dataKinds } = await import('../../server/data-kinds.js');
  const progress = startProgress('copying');
  try {
    const source = await sourceOf(client, signal);
    const damaged: Digest[] = [];
    const taken = await takeBackup({
      source,
      repository,
      kinds: dataKinds,
      clock,
      host: hostname(),
      signal,
      progress,
      onDamaged: (blob) => damaged.push(blob),
      onLoss: fail,
    });
    const left = await repository.verify(damaged, signal);
    const repaired = damaged.length - left.length;
    if (repaired > 0) log(`${count(repaired, 'blob was', 'blobs were')} damaged in the repository, and copied again`);
    // Blobs missing from the new backup were already reported as losses. These exist but are unreadable.
    const stats = await repository.store.stat(left.map(({ hash }) => hash));
    const unreadable = left.filter((_, index) => stats[index] !== undefined).map(({ hash }) => formatHash(hash));
    if (unreadable.length > 0)
      fail(new CairnError('corrupt', `cannot read from the repository: ${summarizeNames(unreadable)}`));
    else if (left.length > 0)
      log(`${count(left.length, 'blob', 'blobs')} of older backups cannot be repaired: see --check`);
    // The backup stands even if the server refuses writes, as on a full disk.
    if (isComplete) await recordBackup(source.kv, clock.now()).catch(() => {});
    return taken;
  } finally {
    progress.stop();
  }
}

async function sourceOf(client: CairnClient, signal: AbortSignal) {
  const retention = await client.retention();
  return {
    ...(await sourceAt(client, signal)),
    kv: await client.metadata({ withAccounts: true }),
    keyRecords: () => retention.notes({ signal }),
    list: ({ collectableOnly }: { readonly collectableOnly: boolean }) =>
      client.list({ partsOnly: collectableOnly, signal }),
    damaged: (vanished: readonly Digest[]) => damagedAt(client, signal, vanished),
    changeToken: () => retention.changeToken({ signal }),
    fingerprints: () => retention.fingerprints({ signal }),
    holdAll: (onLost: () => void) => retention.holdParts({ all: true, signal, onLost }),
    // Only a cache grants leases. A server that refuses writes grants none, and its backup must still succeed.
    isCache: () =>
      retention.extendLease([emptyDigest], { signal }).then(
        ({ keptUntil }) => keptUntil !== undefined,
        () => false,
      ),
  };
}

function show({ output, json }: CommandContext, { version, storedAt, fileBytes, host }: NamedTree): void {
  const time = formatTime(storedAt);
  if (json) output.line(JSON.stringify({ number: version, time, bytes: fileBytes, host }));
  else output.row({ NUMBER: version, TIME: time, BYTES: fileBytes, HOST: formatPath(host) });
}
