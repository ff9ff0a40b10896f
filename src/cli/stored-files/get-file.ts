// cairn file get, for one file or a range of it.

import { CairnError } from '../../base/errors.js';
import { isFolderMarker } from '../../base/names/folder-marker.js';
import { resolveRange } from '../../base/range.js';
import type { FileClient } from '../../client/files/file-client.js';
import { isFileId } from '../../client/files/http-call.js';
import type { CommandContext } from '../command/command-context.js';
import { parseRange } from '../command/range-argument.js';
import { TransferMeter } from '../delta/transfer-meter.js';
import { writePieces } from '../files/write-pieces.js';
import type { RecursiveFlags } from '../folder/recursive-commands.js';
import { formatPath } from '../terminal/format.js';
import { type FileVersionFlags, infoOf, remember, versionOf } from './stored-file.js';

export interface GetFlags extends RecursiveFlags, FileVersionFlags {
  readonly range?: string;
}

export async function getFile(client: FileClient, context: CommandContext, id: string, flags: GetFlags): Promise<void> {
  const { output: path } = flags;
  if (flags.overwrite) throw new CairnError('invalid_argument', '--overwrite requires -r');
  const marker = id.endsWith('/') ? await client.find(id) : undefined;
  if (marker !== undefined && isFolderMarker(id, marker.file_size))
    throw new CairnError('invalid_argument', `${JSON.stringify(id)} is a folder: add -r to download its files`);
  if (flags.range !== undefined) return getRange(client, context, id, flags);
  // Only the JSON output and the label of an id need a lookup.
  const info = context.json || isFileId(id) ? await infoOf(client, id, flags) : undefined;
  const label = formatPath(info?.file_name ?? id);
  const meter = new TransferMeter(client, 'received');
  const written = await client.download(info ?? id, {
    version: versionOf(flags),
    like: path,
    onReused: meter.onReused,
    signal: context.signal,
    async to(pieces, { size = 0, manifest }, resumption) {
      const isFile = await writePieces(context, { path, label, bytes: size, pieces, givesBuffers: true, resumption });
      return isFile ? { size, manifest } : undefined;
    },
  });
  if (written === undefined) return;
  const { size, manifest } = written;
  remember(path!, manifest, size);
  if (context.json) {
    context.output.line(JSON.stringify({ ...info, transfer: meter.counts() }));
  } else if (meter.hasSaved(size)) {
    context.log(`wrote ${formatPath(path!)} (${meter.describe(size)})`);
  }
}

async function getRange(client: FileClient, context: CommandContext, id: string, flags: GetFlags): Promise<void> {
  const wanted = parseRange(flags.range!);
  const info = await infoOf(client, id, flags);
  const { start, end } = resolveRange(info.file_size, wanted.start, wanted.length);
  const length = end - start;
  // Only the blob client verifies a range.
  const pieces = context.client.getFile(info.manifest, { start, length, signal: context.signal });
  const isFile = await writePieces(context, {
    path: flags.output,
    label: formatPath(info.file_name),
    bytes: length,
    pieces,
  });
  if (isFile && context.json) context.output.line(JSON.stringify({ ...info, start, length }));
}
