// cairn gocacheprog: serves the go command's build cache from a local directory, and from the server behind it.

import { join, resolve } from 'node:path';
import type { Command } from 'commander';
import { TaskGroup } from '../../base/async/task-group.js';
import { dateAt } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { commandLimits } from '../../base/limits/command.js';
import { isNamespace } from '../../base/names/namespace.js';
import { systemRandom as random } from '../../base/random.js';
import { cacheDirectory } from '../../client/local/cache-directory.js';
import { unwritable } from '../../client/local/unwritable.js';
import { parseBytes } from '../../server/config/parse-settings.js';
import { addClientCommand, type CommandContext, withContext } from '../command/command-context.js';
import { GoDirectory, type LocalGoEntry } from './go-directory.js';
import { GoRemote } from './go-remote.js';
import { goRequests } from './go-requests.js';
import { beginRun, type DirectoryRun } from './trim-directory.js';

interface GoFlags {
  readonly namespace: string;
  readonly dir?: string;
  readonly maxSize: string;
  readonly upload: boolean;
}

export function addGocacheprogCommand(program: Command): void {
  addClientCommand(program, 'gocacheprog', {
    summary: "share Go's build cache through the server",
    details: [
      'Go runs this command if $GOCACHEPROG names it. The server needs --gateway http. If the server is unreachable or full, the command warns once and the build continues. Transfers use zstd on any link, unless --compression is never.',
    ],
    examples: ['cairn gocacheprog --namespace backend --max-size 2GiB'],
  })
    .option('--namespace <name>', 'namespace of the cache keys', 'go')
    .option('--dir <directory>', 'keep local copies here (default: cairn/go in $XDG_CACHE_HOME or ~/.cache)')
    .option('--max-size <size>', 'delete the least recently used local copies above this size', '10GiB')
    .option('--no-upload', 'only download from the server')
    .action(withContext(gocacheprog));
}

async function gocacheprog(context: CommandContext, { namespace, dir, maxSize, upload }: GoFlags): Promise<void> {
  const { connection, clock, signal, output, log } = context;
  if (!isNamespace(namespace)) {
    throw new CairnError(
      'invalid_argument',
      '--namespace must consist of letters, digits, "_", "." and "-", with "/" between segments',
    );
  }
  const cacheUrl = connection.urls.find((url) => /[^/]\/cache\/[^/]/.test(url));
  if (cacheUrl !== undefined) {
    log(`cairn gocacheprog: ${cacheUrl} looks like the URL of a cache; give the server's URL, and use --namespace`);
  }
  const bytesMax = parseBytes(maxSize);
  const root = resolve(dir ?? join(cacheDirectory(), 'go'));
  const directory = new GoDirectory(root, { clock, random });
  const warn = (message: string) => log(`cairn gocacheprog: ${message}`);
  const remote = new GoRemote({ connection, namespace, takesUploads: upload, directory, clock, random, warn });
  let run: DirectoryRun;
  try {
    run = beginRun(root, clock, random);
  } catch (error) {
    throw unwritable(root, error);
  }
  signal.addEventListener('abort', () => {
    remote.close();
    process.stdin.destroy();
  });
  let closeId: number | undefined;
  try {
    closeId = await serveRequests(context, directory, remote);
    await remote.drain();
  } finally {
    remote.close();
    try {
      run.end(directory.addedBytes, bytesMax);
    } catch (error) {
      warn(`${root} was not trimmed: ${(error as Error).message}`);
    }
  }
  if (closeId !== undefined) output.line(JSON.stringify({ ID: closeId }));
}

/** Returns the id of the `close` request, or undefined if the input ended without one. */
async function serveRequests(
  { output, clock }: CommandContext,
  directory: GoDirectory,
  remote: GoRemote,
): Promise<number | undefined> {
  const respond = (id: number, fields: object) => {
    output.line(JSON.stringify({ ID: id, ...fields }));
    return output.flush();
  };
  await respond(0, { KnownCommands: ['get', 'put', 'close'] });
  const downloads = new TaskGroup(commandLimits.goLookupsCountMax);
  let closeId: number | undefined;
  for await (const request of goRequests(process.stdin)) {
    if (request.command === 'close') {
      closeId = request.id;
      break;
    }
    const { id, actionId } = request;
    if (request.command === 'get') {
      const local = directory.get(actionId);
      if (local !== undefined) await respond(id, describe(local, clock.now()));
      else await downloads.start(async () => respond(id, describe(await remote.download(actionId), clock.now())));
    } else {
      const stored = directory.put(actionId, { outputId: request.outputId, createdAt: clock.now() }, request.body);
      const uploaded = (entry: LocalGoEntry) => {
        remote.upload(actionId, entry);
        return { DiskPath: entry.path };
      };
      await respond(
        id,
        await stored.then(uploaded, (error: Error) => ({ Err: `cairn gocacheprog: ${error.message}` })),
      );
    }
  }
  await downloads.drain();
  return closeId;
}

function describe(entry: LocalGoEntry | undefined, now: number): object {
  if (entry === undefined) return { Miss: true };
  const { outputId, size, createdAt, path } = entry;
  // Another machine's clock may be ahead.
  const time = dateAt(Math.min(createdAt, now));
  return { OutputID: Buffer.from(outputId, 'hex').toString('base64'), Size: size, Time: time, DiskPath: path };
}
