// cairn file: stores and reads named, versioned files.

import { stat } from 'node:fs/promises';
import type { Command } from 'commander';
import { parseHash } from '../base/digest.js';
import { CairnError } from '../base/errors.js';
import { limits } from '../base/limits.js';
import { commandName } from '../base/node/command-name.js';
import { ordinaryFile } from '../base/node/ordinary-file.js';
import { orFallBack } from '../client/delta/fall-back.js';
import type { FileClient } from '../client/files/file-client.js';
import type { FileDetails, FileEntry } from '../client/files/file-shapes.js';
import { addClientCommand, type CommandContext, runCommand } from './command/command-context.js';
import { addCommand, type CommandHelp } from './command/help.js';
import { addKeepOptions, type KeepFlags, keepRuleOf, pruneHelp } from './command/keep-options.js';
import { addReplicasOption, minReplicasOf, type ReplicasFlags } from './command/replicas-option.js';
import { withFileClient } from './command/with-service.js';
import { addDeltaOption, likeOf } from './delta/delta-options.js';
import { canBeBase, rememberBase, rememberedBase } from './delta/remembered-bases.js';
import { TransferMeter } from './delta/transfer-meter.js';
import { warnChanged } from './files/changed-file.js';
import { spoolStdin } from './files/stdin-file.js';
import { writePieces } from './files/write-pieces.js';
import { nameFiles } from './terminal/file-names.js';
import { formatPath, parseCount } from './terminal/format.js';

interface FileFlags extends ReplicasFlags {
  readonly name?: string;
  readonly like?: string;
  readonly keepPaths?: boolean;
  readonly failIfExists?: boolean;
  readonly output?: string;
  readonly fileVersion?: string;
}

export function addFileCommand(program: Command): void {
  const file = addCommand(program, 'file', {
    summary: 'store and read named, versioned files',
    details: ['Files are split into deduplicated chunks, so a new version stores only the chunks that changed.'],
    examples: ['cairn file put report.pdf', 'cairn file get report.pdf -o copy.pdf'],
  });
  const add = (name: string, help: CommandHelp) => addClientCommand(file, name, help);
  const fileHelp = 'file name or ID';
  addReplicasOption(
    addDeltaOption(
      add('put', {
        summary: 'upload files, or new versions of them',
        details: [
          'Sends only the chunks that the latest version lacks, if they are similar. Otherwise it resumes an interrupted upload of the same content. Prints "id<tab>name" for each file.',
        ],
        examples: ['cairn file put report.pdf', 'tar c src | cairn file put - --name src.tar'],
      }),
    ),
  )
    .argument('<path...>', 'local files, or - for standard input (requires --name)')
    .option('--name <name>', 'store a single file under this name (default: its base name)')
    .option('--keep-paths', 'name each file by its path instead of its base name (./a/b becomes a/b)')
    .option('--like <file>', 'send only the chunks that this stored file lacks')
    .option('--fail-if-exists', 'fail if the name exists, instead of adding a version')
    .action((paths: string[], flags: FileFlags, command: Command) =>
      run(command, (client, context) => put(client, context, paths, flags)),
    );
  addDeltaOption(
    add('get', {
      summary: 'download a file',
      details: [
        'Resumes after a broken connection. If -o replaces a similar file, fetches only the chunks that it lacks.',
      ],
      examples: ['cairn file get report.pdf --file-version 2 -o old.pdf'],
    }),
  )
    .argument('<file>', fileHelp)
    .option('-o, --output <path>', 'write to this file instead of standard output')
    .option('--file-version <number>', 'download this version (default: latest)')
    .action((id: string, flags: FileFlags, command: Command) =>
      run(command, (client, context) => get(client, context, id, flags)),
    );
  add('ls', {
    summary: 'list files by name',
    details: ['Prints "id<tab>size<tab>name" for each file.'],
    examples: ['cairn file ls reports/'],
  })
    .argument('[prefix]', 'only names with this prefix')
    .action((prefix: string | undefined, _: object, command: Command) =>
      run(command, async (client, context) => {
        for await (const files of client.listPages({ prefix })) {
          for (const entry of files) {
            show(context, entry, `${entry.file_id}\t${entry.file_size}\t${formatPath(entry.file_name)}`);
          }
          await context.output.ready();
        }
      }),
    );
  add('info', { summary: 'show the metadata of a file', examples: ['cairn file info report.pdf'] })
    .argument('<file>', fileHelp)
    .action((id: string, _: object, command: Command) =>
      run(command, async (client, context) => {
        const info = await client.info(await idOf(client, id));
        const lines = Object.entries(info).map(([name, value]) => `${name}\t${formatPath(String(value))}`);
        show(context, info, lines.join('\n'));
      }),
    );
  add('versions', {
    summary: 'list the versions of a file',
    details: ['Prints "version<tab>size<tab>time" for each version, newest first.'],
    examples: ['cairn file versions report.pdf'],
  })
    .argument('<file>', fileHelp)
    .action((id: string, _: object, command: Command) =>
      run(command, async (client, context) => {
        const fileId = await idOf(client, id);
        for (let page = 1; ; page++) {
          const found = await client.versions(fileId, { page, pageSize: limits.filesPageCountMax });
          for (const each of found.versions) {
            show(context, each, `${each.version}\t${each.file_size}\t${each.modified_at}`);
          }
          await context.output.ready();
          if (page * found.page_size >= found.total) return;
        }
      }),
    );
  add('restore', {
    summary: 'make an earlier version the latest',
    details: ['Prints the new version number.'],
    examples: ['cairn file restore report.pdf 2'],
  })
    .argument('<file>', fileHelp)
    .argument('<version>', 'version to restore')
    .action((id: string, version: string, _: object, command: Command) =>
      run(command, async (client, context) => {
        const info = await client.restore(await idOf(client, id), parseCount(version, 'version'));
        show(context, info, `${info.version}`);
      }),
    );
  addKeepOptions(
    add('prune', {
      summary: 'delete old versions of files',
      details: [pruneHelp],
      examples: ['cairn file prune report.pdf --keep-last 10'],
    }),
  )
    .argument('<file...>', 'file names or IDs')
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
            await context.output.ready();
          }
        }
      }),
    );
  add('rm', { summary: 'permanently delete files with all their versions', examples: ['cairn file rm report.pdf'] })
    .argument('<file...>', 'file names or IDs')
    .action((ids: string[], _: object, command: Command) =>
      run(command, async (client) => {
        for (const id of ids) await client.delete(await idOf(client, id));
      }),
    );
}

function run(command: Command, work: (client: FileClient, context: CommandContext) => Promise<void>): Promise<never> {
  return runCommand(command, (context) => withFileClient(context, (client) => work(client, context)));
}

async function get(client: FileClient, context: CommandContext, id: string, flags: FileFlags): Promise<void> {
  const { output: path, fileVersion } = flags;
  const version = fileVersion === undefined ? undefined : parseCount(fileVersion, 'version');
  const info = await client.info(await idOf(client, id), { version });
  const { file_name: name, file_size: size } = info;
  const meter = new TransferMeter(client, 'received');
  const isFile = await writePieces(context, {
    ...{ path, label: formatPath(name), bytes: size },
    pieces: client.downloadAll(info, { like: path, onReused: meter.onReused, signal: context.signal }),
  });
  if (!isFile) return;
  remember(path!, info);
  if (context.json) {
    context.output.line(JSON.stringify({ ...info, transfer: meter.counts() }));
  } else if (meter.hasSaved(size)) {
    context.log(`wrote ${formatPath(path!)} (${meter.describe(size)})`);
  }
}

async function put(client: FileClient, context: CommandContext, paths: string[], flags: FileFlags): Promise<void> {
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
    await putFiles(client, context, [spooled.path], flags).finally(() => spooled.remove());
    return;
  }
  await putFiles(client, context, paths, flags, async (path, { file_id, version }) => {
    const info = await orFallBack(client.info(file_id, { version }), context.signal);
    if (info !== undefined) remember(path, info);
  });
}

/** Calls `onLarge` for each stored file that can be the base of a later upload. */
async function putFiles(
  client: FileClient,
  context: CommandContext,
  paths: string[],
  flags: FileFlags,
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
      throw new CairnError('invalid_argument', `${path} is a directory: use \`${commandName()} sync\` to store it`);
    }
    const { size, mtimeMs } = await ordinaryFile(path);
    const progress = context.startProgress(formatPath(name));
    progress.expect(size);
    let before = 0;
    const meter = new TransferMeter(client, 'sent');
    try {
      const stored = await client.uploadFile(name, path, {
        ...{ ifExists, copiesMin },
        like: manifest === undefined ? rememberedBase(path) : { manifest },
        signal: context.signal,
        onReused: meter.onReused,
        onProgress(bytes) {
          progress.advance(bytes - before);
          before = bytes;
        },
      });
      show(context, { ...stored, transfer: meter.counts() }, `${stored.file_id}\t${formatPath(stored.file_name)}`);
      if (!context.json && meter.hasSaved(size)) {
        context.log(`put ${formatPath(name)} (${meter.describe(size)})`);
      }
      const after = await stat(path).catch(() => undefined);
      if (after !== undefined && (after.size !== size || after.mtimeMs !== mtimeMs)) warnChanged(context, path);
      if (canBeBase(size)) await onLarge?.(path, stored);
    } finally {
      progress.stop();
    }
  }
}

function remember(path: string, { manifest, file_size: size }: FileDetails): void {
  if (manifest !== undefined && canBeBase(size)) rememberBase(path, { kind: 'manifest', hash: parseHash(manifest) });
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
