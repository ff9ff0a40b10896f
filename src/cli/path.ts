// cairn path: prints the local paths of blobs, for programs that read them in place.

import type { Command } from 'commander';
import { formatHash } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { commandName } from '../base/node/command-name.js';
import { absent } from './command/absent.js';
import { addClientCommand, type CommandContext, withContext } from './command/command-context.js';
import { blobsOf, digestHelp } from './command/digest-argument.js';

export function addPathCommand(program: Command): void {
  addClientCommand(program, 'path', {
    summary: 'print the local file path of blobs',
    details: [
      'Works for blobs larger than 64 KiB on a server on this machine. Do not modify these files.',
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
    if (located === undefined) fail(...absent(hash));
    else if (located.localPath === undefined) {
      const reason = 'has no local file: it is at most 64 KiB, or it is in a bucket or on another machine.';
      const instead = `Use \`${commandName()} get\` to read it`;
      fail(new CairnError('failed_precondition', `${digest} ${reason} ${instead}`), { digest });
    } else output.line(json ? JSON.stringify({ digest, path: located.localPath }) : located.localPath);
  }
}
