// cairn path: prints the local paths of blobs, for programs that read them in place.

import { access, constants, stat } from 'node:fs/promises';
import { dirname } from 'node:path';
import type { Command } from 'commander';
import { formatHash } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { commandName } from '../base/node/command-name.js';
import { systemCode } from '../base/node/system-error.js';
import { absent } from './command/absent.js';
import { addClientCommand, type CommandContext, withContext } from './command/command-context.js';
import { blobsOf, digestHelp } from './command/digest-argument.js';

export function addPathCommand(program: Command): void {
  addClientCommand(program, 'path', {
    summary: 'print the local file path of blobs',
    details: [
      'Works for blobs larger than 64 KiB on a server on this machine, if you may enter its data directory. Do not modify these files.',
      'A compressed or chunked blob is expanded first. The file then stays until the blob is deleted, or "cairn gc --forget-paths" runs.',
    ],
    examples: ['cairn path 3f7a9c21'],
  })
    .argument('<digest...>', digestHelp)
    .action(withContext((context, texts: string[]) => path(context, texts)));
}

async function path(context: CommandContext, texts: readonly string[]): Promise<void> {
  const { client, signal, json, output, fail } = context;
  const hashes = await blobsOf(context, texts, fail);
  const found = await client.locate(hashes, { signal });
  for (const [i, hash] of hashes.entries()) {
    const digest = formatHash(hash);
    const located = found[i];
    const obstacle = located?.localPath === undefined ? undefined : await obstacleTo(located.localPath);
    const instead = `\`${commandName()} get\` to read it`;
    if (located === undefined) fail(...absent(hash));
    else if (located.localPath === undefined) {
      const reason = 'has no local file: it is at most 64 KiB, or it is in a bucket or on another machine.';
      fail(new CairnError('failed_precondition', `${digest} ${reason} Use ${instead}`), { digest });
    } else if (obstacle !== undefined) {
      const message = `this user cannot open the file of ${digest}, because ${obstacle}: join its group, have its mode changed, or use ${instead}`;
      fail(new CairnError('permission_denied', message), { digest });
    } else output.line(json ? JSON.stringify({ digest, path: located.localPath }) : located.localPath);
  }
}

/** Describes the file or directory whose mode keeps this user from reading the file, if there is one. */
async function obstacleTo(file: string): Promise<string | undefined> {
  if ((await access(file, constants.R_OK).catch(systemCode)) !== 'EACCES') return undefined;
  for (let path = file; path !== dirname(path); path = dirname(path)) {
    const stats = await stat(path).catch(() => undefined);
    if (stats !== undefined) return `${path} has mode ${(stats.mode & 0o777).toString(8)}`;
  }
  return undefined;
}
