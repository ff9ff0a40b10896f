// What the commands of `cairn file` share: the lookup of an argument, which is a name or an id, and the output of a result.

import { parseHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { FileClient } from '../../client/files/file-client.js';
import type { FileDetails } from '../../client/files/file-shapes.js';
import { isFileId } from '../../client/files/http-call.js';
import { canBeBase, rememberBase } from '../../client/local/remembered-bases.js';
import type { CommandContext } from '../command/command-context.js';
import { parseCount } from '../terminal/format.js';
import type { Row } from '../terminal/output.js';

export interface FileVersionFlags {
  readonly fileVersion?: string;
}

export function versionOf({ fileVersion }: FileVersionFlags): number | undefined {
  return fileVersion === undefined ? undefined : parseCount(fileVersion, 'version');
}

export async function infoOf(client: FileClient, file: string, flags: FileVersionFlags): Promise<FileDetails> {
  const version = versionOf(flags);
  return isFileId(file) ? client.info(file, { version }) : client.infoByName(file, { version });
}

export async function idOf(client: FileClient, file: string): Promise<string> {
  if (isFileId(file)) return file;
  const found = await client.find(file);
  if (found === undefined)
    throw new CairnError('not_found', `there is no file ${JSON.stringify(file)}`, {
      subject: { kind: 'argument', id: file },
    });
  return found.file_id;
}

/** Lets the next upload of this local file send only its changes. */
export function remember(path: string, manifest: string | undefined, size: number): void {
  if (manifest !== undefined && canBeBase(size)) rememberBase(path, { kind: 'manifest', hash: parseHash(manifest) });
}

export function show({ output, json }: CommandContext, value: object, shown: string | Row): void {
  if (json) output.line(JSON.stringify(value));
  else if (typeof shown === 'string') output.line(shown);
  else output.row(shown);
}
