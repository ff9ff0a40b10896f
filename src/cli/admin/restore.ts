// cairn restore: restores a whole backup into an empty data directory or server, or single items into a server in use.

import { hostname } from 'node:os';
import type { Command } from 'commander';
import type { BackupRepository } from '../../backup/repository.js';
import type { RestoreTarget } from '../../backup/restore-all.js';
import type { RestoreItemDeps } from '../../backup/restore-item.js';
import type { BackedUpFile, BackedUpTree } from '../../backup/restore-name.js';
import type { BackupSnapshot } from '../../backup/snapshot.js';
import { type BlobHash, type Digest, formatHash, isHashText, parseHash } from '../../base/digest.js';
import { CairnError, errorCode } from '../../base/errors.js';
import type { ExpiringVersions } from '../../base/names/keep-rule.js';
import { addExpiring } from '../../base/names/version-history.js';
import type { KeyRecord } from '../../base/store/key-record-store.js';
import type { FileClient } from '../../client/files/file-client.js';
import type { NameOptions } from '../../client/services/named-tree-client.js';
import { copyBlobs } from '../../store/copy/copy-blobs.js';
import type { CopySource } from '../../store/copy/copy-source.js';
import { addClientCommand, type CommandContext, withContext } from '../command/command-context.js';
import { expandHome } from '../command/expand-home.js';
import { loadServer } from '../command/load-server.js';
import { expiringOf, warnExpiring } from '../command/warn-expiring.js';
import { withFileClient } from '../command/with-service.js';
import { viewOf } from '../server-view.js';
import { formatPath } from '../terminal/format.js';
import { atHelp, repositoryHelp, withRepository } from './backup.js';
import { isRecordedAt } from './damaged-blobs.js';
import { targetAt } from './server-copies.js';

interface RestoreFlags {
  readonly data?: string;
  readonly at?: string;
  readonly missing?: boolean;
  readonly withoutAccounts?: boolean;
  readonly withAccounts?: boolean;
}

interface NamesContext extends CommandContext {
  /** By kind and name, as of that name's last restored version. */
  readonly expiring: Map<string, ExpiringVersions>;
}

export function addRestoreCommand(program: Command): void {
  addClientCommand(program, 'restore', {
    summary: 'restore a backup, or single items from it',
    details: [
      'Without names, restores everything into an empty running server, or with --data into an empty data directory. With names, restores those items into a running server.',
      'If a keep rule would remove versions because of restored ones, the command warns, and they stay for a day.',
    ],
    examples: ['cairn restore /mnt/backup --data /var/lib/cairn', 'cairn restore /mnt/backup docs@3 --at 2026-01-05'],
  })
    .argument('<repository>', repositoryHelp, expandHome)
    .argument(
      '[name...]',
      'a tree or file (docs, docs@3), a folder (photos/), a digest, or KIND:NAME as listed by "backup --contents" (pin:release)',
    )
    .option('--data <directory>', 'restore into this data directory instead of a running server')
    .option('--at <backup>', atHelp)
    .option(
      '--missing',
      'with --at: copy the blobs and cache keys that a running server lacks, and leave its names as they are',
    )
    .option(
      '--with-accounts',
      'after a disaster: also create the accounts that the running server lacks, and let it continue this repository',
    )
    .option('--without-accounts', 'do not fail if the running server lacks accounts of the backup; it keeps its own')
    .action(
      withContext(async (context, place: string, names: string[], flags: RestoreFlags) => {
        const { data, at, missing, withoutAccounts, withAccounts } = flags;
        if (withAccounts && (withoutAccounts || missing || names.length > 0)) {
          throw new CairnError(
            'invalid_argument',
            '--with-accounts restores everything: omit --without-accounts, --missing and the names',
          );
        }
        if (missing && at === undefined) {
          throw new CairnError(
            'invalid_argument',
            '--missing needs --at with a backup from before the loss, because later ones lack the blobs too',
          );
        }
        if (missing && (data !== undefined || names.length > 0)) {
          throw new CairnError(
            'invalid_argument',
            '--missing restores all blobs into a running server: omit --data and the names',
          );
        }
        if (data !== undefined && names.length > 0) {
          throw new CairnError('invalid_argument', 'single items are restored into a running server: omit --data');
        }
        await withRepository(context, place, false, async (opened) => {
          const snapshot = await opened.openSnapshot(at, context.fail);
          if (names.length > 0) await warningOfExpiry(context, (inner) => restoreNames(inner, opened, snapshot, names));
          else if (missing)
            await intoServer(context, (to) => restoreEverything(context, opened, snapshot, to, 'blobs'));
          else if (data !== undefined) {
            await intoDirectory(data, snapshot, (to) => restoreEverything(context, opened, snapshot, to));
            showAccounts(context, Object.keys(await accountsIn(snapshot)));
          } else {
            await intoServer(context, (to) => restoreEverything(context, opened, snapshot, to));
            if (withAccounts) await takeOver(context, opened, snapshot);
            else if (!withoutAccounts) await reportLeftOut(context, snapshot);
          }
        });
      }),
    );
}

async function restoreEverything(
  { signal, startProgress, fail }: CommandContext,
  { source }: BackupRepository,
  snapshot: BackupSnapshot,
  to: RestoreTarget,
  only?: 'blobs',
): Promise<void> {
  const { restoreAll, restoreBlobs } = await import('../../backup/restore-all.js');
  const { dataKinds: kinds } = await import('../../server/data-kinds.js');
  const progress = startProgress('restoring');
  const deps = { snapshot, kinds, from: source, to, signal, progress };
  const restoring = only ? restoreBlobs(deps).then(({ losses }) => losses) : restoreAll(deps);
  const losses = await restoring.finally(() => progress.stop());
  for (const loss of losses) fail(loss);
}

/** The rows of the snapshot's accounts, by name. */
async function accountsIn({ rows }: BackupSnapshot): Promise<Record<string, Uint8Array>> {
  const { rootRows } = await import('../../store/gc/root-rows.js');
  const prefix = 'auth/account/';
  const records: Record<string, Uint8Array> = {};
  for await (const page of rootRows(rows, prefix))
    for (const { key, value } of page) records[Buffer.from(key).toString().slice(prefix.length)] = value;
  return records;
}

/** An account that was removed after the backup can log in again, which the operator must see. */
function showAccounts({ output, json }: CommandContext, accounts: readonly string[]): void {
  if (accounts.length === 0) return;
  output.line(json ? JSON.stringify({ accounts }) : `restored accounts, without their tokens: ${accounts.join(', ')}`);
}

/** The accounts come last, because a server that had none refuses this command afterwards. */
async function takeOver(
  context: CommandContext,
  repository: BackupRepository,
  snapshot: BackupSnapshot,
): Promise<void> {
  const { succeedOwner } = await import('../../backup/backup-count.js');
  await succeedOwner(await context.client.metadata(), repository, snapshot);
  context.log('a backup of this server into the repository takes it over from the old server: in a drill, take none');
  showAccounts(context, await (await context.client.accounts()).restoreAccounts(await accountsIn(snapshot)));
}

async function reportLeftOut({ client, signal, fail }: CommandContext, snapshot: BackupSnapshot): Promise<void> {
  const { findLeftOut } = await import('../../backup/left-out.js');
  const { dataKinds } = await import('../../server/data-kinds.js');
  for (const error of await findLeftOut(
    dataKinds,
    snapshot.view,
    await viewOf(client, signal),
    'restore them with --with-accounts, ',
  ))
    fail(error);
}

async function intoDirectory(
  data: string,
  { rows }: BackupSnapshot,
  work: (to: RestoreTarget) => Promise<void>,
): Promise<void> {
  const { openStopped, markRestored } = await loadServer(() => import('../../server/offline/backup/open-stopped.js'));
  const { beginRestore, finishRestore } = await import('../../backup/unfinished-restore.js');
  const { close, savings, ...stores } = await openStopped(data);
  try {
    // The directory may have chunked blobs whose claims were lost with its metadata.
    const onBegin = () => beginRestore(data).then(() => savings.check());
    await work({ ...stores, store: savings.target, isRunning: false, onBegin });
    await markRestored(data, stores.kv, rows);
    await finishRestore(data);
  } finally {
    await close();
  }
}

/** Holds collectable blobs during `work`, because the names that reference them are restored last. */
async function intoServer<T>({ client, signal }: CommandContext, work: (to: RestoreTarget) => Promise<T>): Promise<T> {
  const retention = await client.retention();
  const write = (keyRecords: readonly KeyRecord[]) =>
    retention.writeNotes(
      keyRecords.map(({ key, bytes }) => ({ key, value: bytes })),
      { signal },
    );
  const release = await retention.holdParts({ signal });
  try {
    const store = await targetAt(client, signal);
    return await work({ store, kv: await client.metadata(), keyRecords: { write }, isRunning: true });
  } finally {
    release();
  }
}

/** Warns once for all names, also after a failure. */
async function warningOfExpiry(context: CommandContext, work: (context: NamesContext) => Promise<void>): Promise<void> {
  const expiring: NamesContext['expiring'] = new Map();
  try {
    await work({ ...context, expiring });
  } finally {
    const remedy = 'copy them to names outside their namespace';
    warnExpiring(context, [...expiring.values()].reduce(addExpiring, undefined), remedy);
  }
}

async function restoreNames(
  context: NamesContext,
  { store, source }: BackupRepository,
  snapshot: BackupSnapshot,
  names: readonly string[],
): Promise<void> {
  const { clock } = context;
  const { filesInFolder, findFile, findTree } = await import('../../backup/restore-name.js');
  const find = async (text: string, only?: string) => {
    const file = only === 'tree' ? undefined : await findFile(store, snapshot, text, clock);
    return {
      tree: only === 'file' ? undefined : await findTree(store, snapshot, text),
      // The empty marker that an S3 tool writes for a folder is restored with that folder.
      file: text.endsWith('/') && file?.size === 0 ? undefined : file,
    };
  };
  // Chunks come first, because the server forgets those of a blob that is restored whole.
  const digests: string[] = [];
  for (const text of names.filter(isHashText)) if (!Object.values(await find(text)).some(Boolean)) digests.push(text);
  const chunks = await restoreAsChunks(context, source, snapshot, digests).catch(failItem(context, digests.join(' ')));
  for (const text of names) {
    if (chunks?.includes(text)) {
      showItem(context, 'blob', text);
      continue;
    }
    const plain = await find(text);
    const [, kind, name] = /^(file|tree):(.+)$/s.exec(text) ?? [];
    const { tree, file } = name === undefined || plain.tree || plain.file ? plain : await find(name, kind);
    if (tree === undefined && file === undefined) {
      const folder = kind === 'file' ? name! : text;
      const isFolder =
        text.endsWith('/') && (await restoreFolder(context, filesInFolder(store, snapshot, folder, clock)));
      if (!isFolder) await restoreOther(context, source, snapshot, text).catch(failItem(context, text));
    }
    if (tree !== undefined) await restoreTree(context, source, tree).catch(failItem(context, text));
    if (file !== undefined)
      await withFileClient(context, (files) => restoreFile(context, files, file)).catch(failItem(context, text));
  }
}

/** Returns a handler that reports the error of one item, so that the command continues with the others. */
function failItem({ signal, fail }: CommandContext, name: string): (error: unknown) => undefined {
  return (error) => {
    if (!(error instanceof CairnError) || signal.aborted) throw error;
    fail(new CairnError(error.code, `${JSON.stringify(name)}: ${error.message}`, { cause: error }), { name });
  };
}

/** A new option of a version is a compile error until a restore passes it on, or omits it here. */
type RestoredFields = Record<Exclude<keyof NameOptions, 'expectedVersion'>, unknown>;

async function restoreTree(context: NamesContext, from: CopySource, tree: BackedUpTree): Promise<void> {
  const { client, signal, fail, startProgress } = context;
  const { name, omissions, message } = tree;
  if (omissions?.incomplete) context.log(`warning: this version of ${formatPath(name)} is incomplete`);
  const progress = startProgress(formatPath(name));
  const onLost = ({ hash }: Digest) =>
    fail(new CairnError('corrupt', `${formatHash(hash)} is damaged or missing in the backup`));
  await intoServer(context, async (to) => {
    const copy = { from, to: to.store, collectable: true, signal, progress, onLost } as const;
    await copyBlobs(copy, tree.blobs()).finally(() => progress.stop());
    const options = { host: hostname(), omissions, message, isRestored: true, signal } satisfies RestoredFields;
    const { version, expiring } = await (await client.namedTrees()).set(name, tree.tree, options);
    if (expiring) context.expiring.set(`tree:${name}`, expiring);
    showItem(context, 'tree', name, version);
  });
}

async function restoreFile(context: NamesContext, files: FileClient, file: BackedUpFile): Promise<void> {
  const { name, size, contentType, s3Headers, pieces } = file;
  const stored = await files.uploadStream(name, size, pieces(), {
    contentType,
    s3Headers,
    isRestored: true,
    signal: context.signal,
  });
  const expiring = expiringOf(stored);
  if (expiring) context.expiring.set(`file:${name}`, expiring);
  showItem(context, 'file', name, stored.version);
}

/** Returns whether the folder has any file. */
function restoreFolder(context: NamesContext, folder: AsyncIterable<BackedUpFile>): Promise<boolean> {
  return withFileClient(context, async (files) => {
    let isFound = false;
    for await (const file of folder) {
      isFound = true;
      await restoreFile(context, files, file).catch((error: unknown) => {
        // Any other error would repeat for every file.
        if (!['corrupt', 'already_exists'].includes(errorCode(error))) throw error;
        failItem(context, file.name)(error);
      });
    }
    return isFound;
  });
}

/** Returns the digests that it has restored as parts of other blobs. */
async function restoreAsChunks(
  context: CommandContext,
  from: CopySource,
  snapshot: BackupSnapshot,
  digests: readonly string[],
): Promise<string[]> {
  if (digests.length === 0) return [];
  const { restoreChunks } = await import('../../backup/restore-chunks.js');
  const exists = (blob: BlobHash) => isRecordedAt(context.client, blob, context.signal);
  const restored = await withItemDeps(context, { from, snapshot }, 'chunks', (deps) =>
    restoreChunks({ exists, ...deps }, digests.map(parseHash)),
  );
  return digests.filter((text) => restored.has(parseHash(text)));
}

async function withItemDeps<T>(
  context: CommandContext,
  { from, snapshot }: Pick<RestoreItemDeps, 'from' | 'snapshot'>,
  label: string,
  work: (deps: RestoreItemDeps) => Promise<T>,
): Promise<T> {
  const { client, signal, startProgress } = context;
  const { dataKinds: kinds } = await import('../../server/data-kinds.js');
  const isReachable = async (blob: BlobHash) =>
    (await (await client.retention()).explain(blob, { signal })).neededBy !== '';
  const progress = startProgress(label);
  return intoServer(context, (to) => work({ snapshot, kinds, from, to, signal, progress, isReachable })).finally(() =>
    progress.stop(),
  );
}

/** Restores a blob by its digest, or KIND:NAME. */
async function restoreOther(
  context: CommandContext,
  from: CopySource,
  snapshot: BackupSnapshot,
  text: string,
): Promise<void> {
  const { restoreItem } = await import('../../backup/restore-item.js');
  const { dataKinds: kinds } = await import('../../server/data-kinds.js');
  const named = kinds.all.find(({ name }) => text.startsWith(`${name}:`));
  const kind = named ?? kinds.all.find(({ name }) => name === 'blob')!;
  const name = named === undefined ? text : text.slice(named.name.length + 1);
  if (kind.select === undefined && kind.name !== 'file' && kind.name !== 'tree') {
    throw new CairnError('invalid_argument', `a single ${kind.name} cannot be restored: restore everything`);
  }
  const selection = await kind.select?.(snapshot.view, name);
  const isRestored =
    selection !== undefined &&
    (await withItemDeps(context, { from, snapshot }, formatPath(name), (deps) => restoreItem(deps, selection)));
  if (!isRestored) {
    const hint = /@\d+$/.test(text)
      ? 'without @VERSION, the command restores the latest version'
      : "`cairn backup REPOSITORY --contents` lists its items, and a folder's name ends with /";
    throw new CairnError('not_found', `not found in the backup: ${hint}`);
  }
  showItem(context, kind.name, name);
}

function showItem({ output, json }: CommandContext, kind: string, name: string, version?: number): void {
  output.line(
    json ? JSON.stringify({ kind, name, version }) : [kind, formatPath(name), version ?? []].flat().join('\t'),
  );
}
