// cairn file: stores and reads named, versioned files.

import { posix } from 'node:path';
import { type Command, Option } from 'commander';
import { hashHex, parseHash } from '../base/digest.js';
import { CairnError, errorCode } from '../base/errors.js';
import { isFolderMarker } from '../base/names/folder-marker.js';
import { unstoredMessageWarning } from '../base/names/version-message.js';
import type { FileClient } from '../client/files/file-client.js';
import { isFileId } from '../client/files/http-call.js';
import { addClientCommand, type CommandContext, runCommand } from './command/command-context.js';
import { deleteAll, refuseSeveralVersions, unlessGone } from './command/delete-all.js';
import { addCommand, type CommandHelp } from './command/help.js';
import { addKeepOptions, type KeepFlags, keepRuleOf, pruneHelp } from './command/keep-options.js';
import { rangeHelp } from './command/range-argument.js';
import { addReplicasOption } from './command/replicas-option.js';
import { showFields } from './command/show-fields.js';
import {
  addVersionOptions,
  logRemoved,
  replaceHelp,
  type VersionFlags,
  versionOptionsOf,
} from './command/version-options.js';
import { expiringOf, warnExpiring } from './command/warn-expiring.js';
import { withFileClient } from './command/with-service.js';
import { type WriterFlags, writerOption } from './command/writer-option.js';
import { listDeleted, listVersions, purgeDeleted, restoreFolder } from './deleted-files.js';
import { addDeltaOption } from './delta/delta-options.js';
import { addUploadCommands } from './files/upload-commands.js';
import { folderHelp, folderPrefix, nonEmptyName } from './folder/folder-argument.js';
import { readablePages } from './folder/readable-pages.js';
import { getRecursively, putRecursively } from './folder/recursive-commands.js';
import { type RemoveFlags, removeFolders } from './folder/remove-folders.js';
import { type GetFlags, getFile } from './stored-files/get-file.js';
import { type PutFlags, putFiles } from './stored-files/put-files.js';
import { idOf, infoOf, show } from './stored-files/stored-file.js';
import { addExcludeOptions } from './sync/exclude-options.js';
import { count, formatPath, parseCount } from './terminal/format.js';

interface FileFlags extends GetFlags, PutFlags, RemoveFlags {
  readonly recursive?: boolean;
  readonly deleted?: boolean;
}

export function addFileCommand(program: Command): void {
  const file = addCommand(program, 'file', {
    summary: 'store and read named, versioned files',
    details: ['Files are split into deduplicated chunks, so a new version stores only the chunks that changed.'],
    examples: ['cairn file put report.pdf', 'cairn file get report.pdf -o copy.pdf'],
  });
  const add = (name: string, help: CommandHelp) => addClientCommand(file, name, help);
  const fileHelp = 'file name or ID';
  const putCommand = addReplicasOption(
    addDeltaOption(
      add('put', {
        summary: 'upload files, or new versions of them',
        details: [
          'Above 1 MiB, sends only the chunks that the latest version lacks, if they are similar. From 16 MiB, it also skips the chunks that the server has from other files. Otherwise it resumes an interrupted upload of the same content. Prints "id<tab>name" for each file.',
          'With -r, stores each directory as a folder of its name. Unchanged files get no new version. A file .cairnignore in any folder works like a .gitignore. Special files, empty directories and, without --follow-links, symbolic links are reported and skipped; "cairn sync" stores links, empty directories and modes too.',
        ],
        examples: [
          'cairn file put report.pdf',
          'cairn file put -r photos --name trips/2026',
          'tar c src | cairn file put - --name src.tar',
        ],
      }),
    ),
  )
    .argument('<path...>', 'local files, or - for standard input (requires --name)')
    .addOption(new Option('-r, --recursive', 'upload directories with all their files').conflicts('like'))
    .option('--name <name>', 'store a single file or directory under this name (default: its base name)')
    .option('--keep-paths', 'name each file by its path instead of its base name (./a/b becomes a/b)')
    .option('--follow-links', 'with -r: store the files and directories that symbolic links lead to')
    .option('--like <file>', 'send only the chunks that this stored file lacks')
    .option('--fail-if-exists', 'fail if the name exists, instead of adding a version; -r still skips unchanged files');
  addExcludeOptions(putCommand, 'with -r: skip', 'each <path>').action(
    (paths: string[], flags: FileFlags, command: Command) =>
      run(command, (client, context) => (flags.recursive ? putRecursively : putFiles)(client, context, paths, flags)),
  );
  addDeltaOption(
    add('get', {
      summary: 'download a file or a folder',
      details: [
        'Resumes after a broken connection. If -o replaces a similar file above 1 MiB, fetches only the chunks that it lacks.',
        'With -r, writes the files of a folder into the directory that -o names, by default one named after the folder, and prints their paths. It deletes nothing, and follows no symbolic link inside the directory.',
      ],
      examples: ['cairn file get report.pdf --file-version 2 -o old.pdf', 'cairn file get -r trips/2026 -o photos'],
    }),
  )
    .argument('<file>', fileHelp)
    .option('-o, --output <path>', 'write to this file instead of standard output')
    .option('--file-version <number>', 'download this version (default: latest)')
    .option('--range <start:length>', rangeHelp)
    .addOption(
      new Option('-r, --recursive', 'download a folder with all its files').conflicts(['fileVersion', 'range']),
    )
    .option('--overwrite', 'with -r, replace local files that have other content')
    .action((id: string, flags: FileFlags, command: Command) =>
      run(command, (client, context) => (flags.recursive ? getRecursively : getFile)(client, context, id, flags)),
    );
  add('mv', {
    summary: 'rename or move a file or a folder',
    details: [
      'Files keep their IDs and versions, and no file is ever replaced. If the move of a folder is interrupted, run it again.',
      'If a keep rule of the destination would remove versions, the command warns, and they stay for a day.',
    ],
    examples: [
      'cairn file mv draft.pdf report.pdf',
      'cairn file mv report.pdf reports/',
      'cairn file mv reports/ archive/2026/',
    ],
  })
    .argument('<from>', 'file name or ID, or folder')
    .argument('<to>', 'its new name; a file moves into a folder that ends in /')
    .action((from: string, to: string, _: object, command: Command) =>
      run(command, (client, context) => move(client, context, from, to)),
    );
  add('cp', {
    summary: 'copy a file without transferring its content',
    details: [
      'The copy has the content, type and S3 headers of one version. An existing name gets a new version, unless it has them. Prints "id<tab>name".',
    ],
    examples: ['cairn file cp report.pdf archive/', 'cairn file cp report.pdf old.pdf --file-version 2'],
  })
    .argument('<from>', fileHelp)
    .argument('<to>', 'name of the copy, or a folder that ends in /')
    .option('--file-version <number>', 'copy this version (default: latest)')
    .option('--fail-if-exists', 'fail if the name is taken')
    .action((from: string, to: string, flags: FileFlags, command: Command) =>
      run(command, async (client, context) => {
        const { file_id: id, file_name: source, version } = await infoOf(client, from, flags);
        const name = to.endsWith('/') ? folderPrefix(to) + posix.basename(source) : to;
        const ifExists = flags.failIfExists ? 'fail' : undefined;
        const copy = await client.copy(id, name, { version, ifExists, signal: context.signal });
        show(context, copy, `${copy.file_id}\t${formatPath(name)}`);
      }),
    );
  addVersionOptions(
    add('snapshot', {
      summary: 'store a folder as the next version of a named tree',
      details: [
        'The server does this without a transfer. Prints "name@version<tab>digest". "cairn trees open" does the reverse.',
      ],
      examples: ['cairn file snapshot drafts/site site', 'cairn file snapshot inbox/today sales --into 2026/01/05'],
    }),
  )
    .option('--into <path>', 'replace only this folder of the latest version, and keep the rest')
    .option('--replace', replaceHelp)
    .argument('<folder>', folderHelp)
    .argument('<name>', 'tree name')
    .action(
      (
        folder: string,
        name: string,
        flags: VersionFlags & { readonly into?: string; readonly replace?: boolean },
        command: Command,
      ) =>
        run(command, async (client, context) => {
          const options = {
            ...versionOptionsOf(flags),
            into: flags.into,
            replace: flags.replace,
            signal: context.signal,
          };
          const stored = await client.snapshot(folderPrefix(folder), name, options);
          const { removed, removed_paths: removedPaths } = stored;
          // A caller that may not read gets neither the count nor the message.
          if (flags.message && stored.count > 0 && stored.message !== flags.message)
            context.log(`warning: ${unstoredMessageWarning}`);
          if (!context.json) logRemoved(context, { removed, removedPaths });
          show(context, stored, `${formatPath(`${name}@${stored.version}`)}\t${stored.tree}`);
        }),
    );
  add('hash', {
    summary: 'print the BLAKE3 hashes of stored files',
    details: ['Prints the format of b3sum. The server reads a large file once, and saves the result.'],
    examples: ['cairn file hash report.pdf | b3sum --check'],
  })
    .argument('<file...>', 'file names or IDs')
    .option('--file-version <number>', 'hash this version (default: latest)')
    .action((ids: string[], flags: FileFlags, command: Command) =>
      run(command, async (client, context) => {
        for (const id of ids) {
          const info = await infoOf(client, id, flags);
          const digest = await client.digest(info.file_id, { version: info.version, signal: context.signal });
          show(context, { ...info, digest }, checksumLine(digest, info.file_name));
          await context.output.flush();
        }
      }),
    );
  add('ls', {
    summary: 'list files by name',
    details: ['Prints "id<tab>size<tab>name" for each file. --deleted adds the time until which it can be restored.'],
    examples: ['cairn file ls reports/'],
  })
    .argument('[prefix]', 'only names with this prefix')
    .option('--deleted', 'list the deleted files that "cairn file restore" can bring back')
    .action((prefix: string | undefined, flags: FileFlags, command: Command) =>
      run(command, async (client, context) => {
        if (flags.deleted) return listDeleted(client, context, prefix);
        for await (const files of readablePages(client, context, prefix)) {
          for (const entry of files) {
            if (isFolderMarker(entry.file_name, entry.file_size)) continue;
            show(context, entry, { ID: entry.file_id, SIZE: entry.file_size, NAME: formatPath(entry.file_name) });
          }
          await context.output.ready();
        }
      }),
    );
  add('info', {
    summary: 'show the metadata of a file',
    details: ['The manifest is the digest of its chunk list. "cairn file hash" prints that of its content.'],
    examples: ['cairn file info report.pdf'],
  })
    .argument('<file>', fileHelp)
    .action((id: string, _: object, command: Command) =>
      run(command, async (client, context) => {
        const info = await client.info(await idOf(client, id));
        const { s3_headers: headers, ...fields } = info;
        showFields(context, context.json ? info : { ...fields, ...headers });
      }),
    );
  add('versions', {
    summary: 'list the versions of a file',
    details: [
      'Prints "version<tab>size<tab>time" for each version, newest first. Those of deleted files with this name follow, with the time until which they can be restored.',
    ],
    examples: ['cairn file versions report.pdf'],
  })
    .argument('<file>', fileHelp)
    .addOption(writerOption())
    .action((id: string, flags: WriterFlags, command: Command) =>
      run(command, (client, context) => listVersions(client, context, id, flags)),
    );
  add('restore', {
    summary: 'make an earlier version the latest, or bring back a deleted file',
    details: [
      'Prints the number of the latest version. The version may be that of a deleted file. Without a version, a deleted file returns with all its versions, or if another file has its name by now, becomes the next version of that one.',
    ],
    examples: ['cairn file restore report.pdf 2', 'cairn file restore report.pdf', 'cairn file restore -r reports'],
  })
    .argument('<file>', `${fileHelp}; a deleted file needs its name`)
    .argument('[version]', 'version to restore (default: the file that was deleted last)')
    .option(
      '-r, --recursive',
      'restore the last deleted file of each name below a folder, and print "version<tab>name"',
    )
    .action((file: string, version: string | undefined, flags: FileFlags, command: Command) =>
      run(command, async (client, context) => {
        if (flags.recursive && version !== undefined) throw new CairnError('invalid_argument', '-r takes no version');
        if (flags.recursive) return restoreFolder(client, context, file);
        const info = await client.restore(file, version === undefined ? undefined : parseCount(version, 'version'));
        show(context, info, `${info.version}`);
        warnExpiring(context, expiringOf(info), 'move the file out of its namespace');
      }),
    );
  addKeepOptions(
    add('prune', {
      summary: 'delete old versions of files',
      details: [pruneHelp, 'Prints "name<tab>version<tab>size<tab>time" for each. A folder needs -r.'],
      examples: [
        'cairn file prune report.pdf --keep-last 10',
        'cairn file prune -r checkpoints --keep-last 3 --dry-run',
      ],
    }),
  )
    .argument('<file...>', 'file names or IDs; with -r, folders')
    .option('-r, --recursive', 'prune all files below each folder; / is the top folder')
    .action((ids: string[], { recursive, ...flags }: KeepFlags & Pick<FileFlags, 'recursive'>, command: Command) =>
      run(command, async (client, context) => {
        const rule = keepRuleOf(flags);
        const prune = async (id: string) => {
          for await (const each of client.prune(id, rule, { dryRun: flags.dryRun })) {
            const NAME = formatPath(each.file_name);
            show(context, each, { NAME, VERSION: each.version, SIZE: each.file_size, TIME: each.modified_at });
            await context.output.ready();
          }
        };
        await deleteAll(context, ids, {
          field: 'name',
          check: (text) => (recursive ? idsBelow(client, text).next() : requireFile(client, text)),
          async remove(text) {
            if (!recursive) return prune(await idOf(client, text));
            // Another client may have deleted a file since the listing.
            for await (const id of idsBelow(client, text)) await prune(id).catch(unlessGone);
          },
        });
      }),
    );
  add('rm', {
    summary: 'delete files with all their versions',
    details: [
      'Deletes nothing if an argument does not exist. With --yes, the files get no grace period, so they cannot be restored.',
      'With -r, deletes all files below each folder, and prints "id<tab>name" for each. Without --yes, it only counts them. It refuses the top folder.',
    ],
    examples: ['cairn file rm report.pdf', 'cairn file rm -r trips/2026 --yes'],
  })
    .argument('<file...>', 'file names or IDs; with -r, folders')
    .option('-r, --recursive', 'delete folders with all their files')
    .option('--yes', 'confirm the deletion of folders, or of files that have several versions')
    .option('--deleted', 'purge the deleted files of these names instead, which could still be restored')
    .option('--dry-run', 'with -r or --deleted, print the files without deleting them')
    .action((ids: string[], flags: FileFlags, command: Command) =>
      run(command, async (client, context) => {
        if (flags.deleted) return purgeDeleted(client, context, ids, flags);
        if (flags.recursive) return removeFolders(client, context, ids, flags);
        if (flags.dryRun) throw new CairnError('invalid_argument', '--dry-run requires -r or --deleted');
        await deleteAll(context, ids, {
          field: 'name',
          check: (file) => requireFile(client, file),
          async confirm(file) {
            if (flags.yes) return;
            const { total } = await client.versions(await idOf(client, file), { pageSize: 1 });
            refuseSeveralVersions(file, total, '"file prune"');
          },
          remove: (file) => client.delete(file, { purge: flags.yes }),
        });
      }),
    );
  addUploadCommands(file);
}

function run(command: Command, work: (client: FileClient, context: CommandContext) => Promise<void>): Promise<never> {
  return runCommand(command, (context) => withFileClient(context, (client) => work(client, context)));
}

async function move(client: FileClient, context: CommandContext, from: string, to: string): Promise<void> {
  for (const name of [from, to]) nonEmptyName(name);
  const file = from.endsWith('/') ? undefined : await (isFileId(from) ? client.info(from) : client.find(from));
  if (file !== undefined) {
    const name = to.endsWith('/') ? folderPrefix(to) + posix.basename(file.file_name) : to;
    const renamed = await client.rename(file.file_id, name, { signal: context.signal });
    show(context, renamed, `${file.file_id}\t${formatPath(name)}`);
    return warnExpiring(context, expiringOf(renamed), 'move the file back out of that namespace');
  }
  const moved = await client
    .moveFolder(folderPrefix(from), folderPrefix(to), { signal: context.signal })
    .catch((cause: unknown) => {
      if (context.signal.aborted) context.log('some files may have moved: run the command again to move the rest');
      if (errorCode(cause) !== 'not_found') throw cause;
      throw new CairnError('not_found', `there is no file or folder ${JSON.stringify(from)}`, { cause });
    });
  show(context, moved, `moved ${count(moved.count, 'file', 'files')}`);
  warnExpiring(context, expiringOf(moved), 'move the files back out of that namespace');
}

/** As in b3sum, a line whose name has escapes starts with a backslash. */
function checksumLine(digest: string, name: string): string {
  const escaped = name.replaceAll('\\', '\\\\').replaceAll('\n', '\\n');
  return `${escaped === name ? '' : '\\'}${hashHex(parseHash(digest))}  ${escaped}`;
}

async function* idsBelow(client: FileClient, folder: string): AsyncGenerator<string> {
  let isEmpty = true;
  for await (const files of client.listPages({ prefix: folderPrefix(nonEmptyName(folder)) })) {
    isEmpty &&= files.length === 0;
    yield* files.map(({ file_id }) => file_id);
  }
  if (isEmpty && folder !== '/') throw new CairnError('not_found', `there is no folder ${JSON.stringify(folder)}`);
}

function requireFile(client: FileClient, file: string): Promise<unknown> {
  return isFileId(file) ? client.info(file) : idOf(client, file);
}
