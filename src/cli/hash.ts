// cairn hash: prints the digests of local files, in the format that `missing` reads. Needs no server.

import type { Command } from 'commander';
import { CairnError } from '../base/errors.js';
import { addClientCommand, type CommandContext, withContext } from './command/command-context.js';
import { FileHasher, type NamedFile } from './files/hash-files.js';
import { spoolStdin } from './files/stdin-file.js';
import { digestJson, formatDigest, formatPath } from './terminal/format.js';

export function addHashCommand(program: Command): void {
  addClientCommand(program, 'hash', {
    summary: 'compute the digests of local files without uploading them',
    details: ['Prints "blake3:<hex> <size> <name>" for each file. Needs no server.'],
    examples: ['cairn hash README.md LICENSE'],
  })
    .argument('<file...>', 'local files, or - for standard input')
    .action(withContext((context, names: string[]) => hash(context, names)));
}

async function hash(context: CommandContext, names: readonly string[]): Promise<void> {
  const { json, output, signal, fail } = context;
  if (names.filter((name) => name === '-').length > 1) {
    throw new CairnError('invalid_argument', 'standard input can be read only once');
  }
  const input = names.includes('-') ? await spoolStdin(signal) : undefined;
  const hasher = new FileHasher();
  try {
    const files = names.map((name): NamedFile => ({ name, path: name === '-' ? input!.path : name }));
    for await (const hashed of hasher.hash(files, { signal })) {
      const { name } = hashed.file;
      if (hashed.error !== undefined) fail(hashed.error, { name });
      else if (hashed.hasChanged) {
        fail(new CairnError('failed_precondition', `${formatPath(name)} changed while it was read`), { name });
      } else {
        const { digest } = hashed;
        output.line(json ? JSON.stringify({ ...digestJson(digest), name }) : `${formatDigest(digest)} ${name}`);
      }
      await output.ready();
    }
  } finally {
    await hasher.close();
    await input?.remove();
  }
}
