// cairn file put, for single files and standard input.

import { stat } from 'node:fs/promises';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { commandName } from '../../base/node/command-name.js';
import { ordinaryFile } from '../../base/node/ordinary-file.js';
import { orFallBack } from '../../client/delta/fall-back.js';
import type { FileClient } from '../../client/files/file-client.js';
import type { FileEntry } from '../../client/files/file-shapes.js';
import { rememberedBase } from '../../client/local/remembered-bases.js';
import type { CommandContext } from '../command/command-context.js';
import { minReplicasOf } from '../command/replicas-option.js';
import { likeOf } from '../delta/delta-options.js';
import { TransferMeter } from '../delta/transfer-meter.js';
import { warnChanged } from '../files/changed-file.js';
import { spoolStdin } from '../files/stdin-file.js';
import type { RecursiveFlags } from '../folder/recursive-commands.js';
import { nameFiles } from '../terminal/file-names.js';
import { formatPath } from '../terminal/format.js';
import { uploadProgress } from '../terminal/progress.js';
import { idOf, remember, show } from './stored-file.js';

export interface PutFlags extends RecursiveFlags {
  readonly like?: string;
}

export async function putFiles(
  client: FileClient,
  context: CommandContext,
  paths: string[],
  flags: PutFlags,
): Promise<void> {
  if (flags.exclude !== undefined || flags.excludeFrom !== undefined)
    throw new CairnError('invalid_argument', '--exclude and --exclude-from require -r');
  if (flags.name !== undefined && paths.length > 1) {
    throw new CairnError('invalid_argument', '--name requires exactly one file');
  }
  if (paths.includes('-')) {
    if (flags.name === undefined) {
      throw new CairnError(
        'invalid_argument',
        'standard input needs --name; to store it as a blob without a name, use `cairn put -`',
      );
    }
    const spooled = await spoolStdin(context.signal);
    await upload(client, context, [spooled.path], flags).finally(() => spooled.remove());
    return;
  }
  await upload(client, context, paths, flags, async (path, { file_id, version }) => {
    const info = await orFallBack(client.info(file_id, { version }), context.signal);
    if (info !== undefined) remember(path, info.manifest, info.file_size);
  });
}

/** Calls `onLarge` for each stored file that can be the base of a later upload. */
async function upload(
  client: FileClient,
  context: CommandContext,
  paths: string[],
  flags: PutFlags,
  onLarge?: (path: string, stored: FileEntry) => Promise<void>,
): Promise<void> {
  const manifest = await likeOf(
    context,
    flags.like,
    async (file) => (await client.info(await idOf(client, file))).manifest,
  );
  const ifExists = flags.failIfExists === true ? 'fail' : 'version';
  const copiesMin = minReplicasOf(flags);
  for (const { path, name: ownName } of nameFiles(paths, flags.keepPaths === true)) {
    const name = flags.name ?? ownName;
    if ((await stat(path).catch(() => undefined))?.isDirectory()) {
      throw new CairnError(
        'invalid_argument',
        `${path} is a directory: use \`${commandName()} sync\` to store it as a tree, or add -r to store its files`,
      );
    }
    const { size, mtimeMs } = await ordinaryFile(path);
    const isLarge = size > protocolLimits.smallFileBytesMax;
    const progress = context.startProgress(formatPath(name));
    progress.expect(size);
    const meter = new TransferMeter(client, 'sent');
    try {
      const stored = await client.uploadFile(name, path, {
        ifExists,
        copiesMin,
        like: manifest !== undefined ? { manifest } : isLarge ? rememberedBase(path) : undefined,
        signal: context.signal,
        onReused: meter.onReused,
        onProgress: uploadProgress(progress),
      });
      show(context, { ...stored, transfer: meter.counts() }, `${stored.file_id}\t${formatPath(stored.file_name)}`);
      if (!context.json && meter.hasSaved(size)) {
        context.log(`put ${formatPath(name)} (${meter.describe(size)})`);
      }
      const after = await stat(path).catch(() => undefined);
      if (after !== undefined && (after.size !== size || after.mtimeMs !== mtimeMs)) warnChanged(context, path);
      if (isLarge) await onLarge?.(path, stored);
    } finally {
      progress.stop();
    }
  }
}
