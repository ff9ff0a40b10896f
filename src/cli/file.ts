// cairn file: files by name and version.

import { stat } from 'node:fs/promises';
import type { Command } from 'commander';
import { CairnError } from '../base/errors.js';
import { limits } from '../base/limits.js';
import { ordinaryFile } from '../base/node/ordinary-file.js';
import type { FileClient } from '../client/files/file-client.js';
import type { FileEntry } from '../client/files/file-shapes.js';
import { addSharedOptions, type CommandContext, runCommand } from './command/command-context.js';
import { addCopiesOption, type CopiesFlags, copiesOf } from './command/copies-option.js';
import { addKeepOptions, type KeepFlags, keepRuleOf } from './command/keep-options.js';
import { tellChanged } from './files/changed-file.js';
import { spoolStdin } from './files/stdin-file.js';
import { writePieces } from './files/write-pieces.js';
import { nameFiles } from './terminal/file-names.js';
import { formatPath, parseCount } from './terminal/format.js';

interface FileFlags extends CopiesFlags {
  readonly name?: string;
  readonly keepPaths?: boolean;
  readonly failIfExists?: boolean;
  readonly output?: string;
  readonly fileVersion?: string;
}

export function addFileCommand(program: Command): void {
  const file = program.command('file').description('files by name: put, get, ls, info, versions, restore, prune, rm');
  const add = (name: string, description: string) => addSharedOptions(file.command(name)).description(description);

  addCopiesOption(
    add('put', 'store files, or new versions of them; goes on with what was broken off; prints "id<tab>name"'),
  )
    .argument('<path...>', 'files, or - for standard input, with --name')
    .option('--name <name>', 'store the one file under this name; its own without')
    .option('--keep-paths', 'name files by their paths as they are given, and not by the last part alone')
    .option('--fail-if-exists', 'refuse names that are taken')
    .action((paths: string[], flags: FileFlags, command: Command) =>
      run(command, (client, context) => put(client, context, paths, flags)),
    );
  add('get', 'write the bytes of a file; a broken connection is taken up again')
    .argument('<file>', 'its id, or its name')
    .option('-o, --output <path>', 'to this file instead of standard output')
    .option('--file-version <number>', 'of this version')
    .action((id: string, { output, fileVersion }: FileFlags, command: Command) =>
      run(command, async (client, context) => {
        const version = fileVersion === undefined ? undefined : parseCount(fileVersion, 'version');
        const info = await client.info(await idOf(client, id), { version });
        await writePieces(context, {
          path: output,
          label: formatPath(info.file_name),
          bytes: info.file_size,
          pieces: client.downloadAll(info, { signal: context.signal }),
        });
      }),
    );
  add('ls', 'print "id<tab>size<tab>name" for every file, in order')
    .argument('[prefix]', 'only names that begin so')
    .action((prefix: string | undefined, _: object, command: Command) =>
      run(command, async (client, context) => {
        for (let page = 1; ; page++) {
          const { files, total, page_size } = await client.list({ prefix, page, pageSize: limits.filesPageCountMax });
          for (const entry of files) {
            show(context, entry, `${entry.file_id}\t${entry.file_size}\t${formatPath(entry.file_name)}`);
          }
          await context.output.room();
          if (page * page_size >= total || files.length === 0) return;
        }
      }),
    );
  add('info', 'print what is known of a file')
    .argument('<file>')
    .action((id: string, _: object, command: Command) =>
      run(command, async (client, context) => {
        const info = await client.info(await idOf(client, id));
        const lines = Object.entries(info).map(([name, value]) => `${name}\t${formatPath(String(value))}`);
        show(context, info, lines.join('\n'));
      }),
    );
  add('versions', 'print "version<tab>size<tab>time" for every version, the newest first')
    .argument('<file>')
    .action((id: string, _: object, command: Command) =>
      run(command, async (client, context) => {
        const fileId = await idOf(client, id);
        for (let page = 1; ; page++) {
          const found = await client.versions(fileId, { page, pageSize: limits.filesPageCountMax });
          for (const each of found.versions) {
            show(context, each, `${each.version}\t${each.file_size}\t${each.modified_at}`);
          }
          await context.output.room();
          if (page * found.page_size >= found.total) return;
        }
      }),
    );
  add('restore', 'make an earlier version the newest; prints its number')
    .argument('<file>')
    .argument('<version>')
    .action((id: string, version: string, _: object, command: Command) =>
      run(command, async (client, context) => {
        const info = await client.restore(await idOf(client, id), parseCount(version, 'version'));
        show(context, info, `${info.version}`);
      }),
    );
  addKeepOptions(
    add(
      'prune',
      'remove old versions that no --keep option keeps, and print them; the newest stays. The server then deletes the data that only they needed',
    ),
  )
    .argument('<file...>')
    .action((ids: string[], flags: KeepFlags, command: Command) =>
      run(command, async (client, context) => {
        const rule = keepRuleOf(flags);
        for (const id of ids) {
          for await (const each of client.prune(await idOf(client, id), rule, flags)) {
            show(
              context,
              each,
              `${formatPath(each.file_name)}\t${each.version}\t${each.file_size}\t${each.modified_at}`,
            );
            await context.output.room();
          }
        }
      }),
    );
  add('rm', 'delete files with all their versions, for good')
    .argument('<file...>')
    .action((ids: string[], _: object, command: Command) =>
      run(command, async (client) => {
        for (const id of ids) await client.delete(await idOf(client, id));
      }),
    );
}

function run(command: Command, work: (client: FileClient, context: CommandContext) => Promise<void>): Promise<never> {
  return runCommand(command, async (context) => {
    const { urls, options } = context.connection;
    const { FileClient } = await import('../client/files/file-client.js');
    const client = new FileClient({ addresses: urls, ...options });
    try {
      await work(client, context);
    } finally {
      client.close();
    }
  });
}

async function put(client: FileClient, context: CommandContext, paths: string[], flags: FileFlags): Promise<void> {
  if (flags.name !== undefined && paths.length > 1) {
    throw new CairnError('invalid_argument', '--name is for one file');
  }
  if (paths.includes('-')) {
    if (flags.name === undefined) {
      throw new CairnError(
        'invalid_argument',
        'standard input has no name: give --name, or store it without one by cairn put -',
      );
    }
    const spooled = await spoolStdin(context.signal);
    try {
      await put(client, context, [spooled.path], flags);
    } finally {
      await spooled.remove();
    }
    return;
  }
  const ifExists = flags.failIfExists === true ? 'fail' : 'version';
  const copiesMin = copiesOf(flags);
  for (const { path, name: ownName } of nameFiles(paths, flags.keepPaths === true)) {
    const name = flags.name ?? ownName;
    const { size, mtimeMs } = await ordinaryFile(path);
    const progress = context.startProgress(formatPath(name));
    progress.expect(size);
    let before = 0;
    try {
      const stored = await client.uploadFile(name, path, {
        ...{ ifExists, copiesMin },
        signal: context.signal,
        onProgress(bytes) {
          progress.advance(bytes - before);
          before = bytes;
        },
      });
      show(context, stored, `${stored.file_id}\t${formatPath(stored.file_name)}`);
      const after = await stat(path).catch(() => undefined);
      if (after !== undefined && (after.size !== size || after.mtimeMs !== mtimeMs)) tellChanged(context, path);
    } finally {
      progress.stop();
    }
  }
}

async function idOf(client: FileClient, file: string): Promise<string> {
  if (/^f_[0-9a-f]{12,}$/.test(file)) return file;
  const found = await client.find(file);
  if (found === undefined) throw new CairnError('not_found', `there is no file ${JSON.stringify(file)}`);
  return found.file_id;
}

function show({ output, json }: CommandContext, value: object | FileEntry, text: string): void {
  output.line(json ? JSON.stringify(value) : text);
}
