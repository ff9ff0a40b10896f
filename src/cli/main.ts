// The commands a person types. Each has a file of its own; here they are put together.

import { Command, CommanderError } from 'commander';
import { version } from '../server/version.js';
import { addSharedOptions } from './command/command-context.js';
import { expandHomeInOptions } from './command/expand-home.js';
import { runToEnd } from './command/run-to-end.js';
import { exitCodes, exitCodesHelp } from './terminal/exit-codes.js';

/** In the order of the help. Only the command that is asked for is loaded: loading all takes longer than most commands run. */
const commands: Readonly<Record<string, () => Promise<(program: Command) => void>>> = {
  serve: async () => (await import('./serve/serve.js')).addServeCommand,
  status: async () => (await import('./status/status.js')).addStatusCommand,
  login: async () => (await import('./login.js')).addLoginCommand,
  logout: async () => (await import('./login.js')).addLogoutCommand,
  put: async () => (await import('./put.js')).addPutCommand,
  get: async () => (await import('./get.js')).addGetCommand,
  slice: async () => (await import('./slice.js')).addSliceCommand,
  stat: async () => (await import('./stat.js')).addStatCommand,
  hash: async () => (await import('./hash.js')).addHashCommand,
  missing: async () => (await import('./missing.js')).addMissingCommand,
  ls: async () => (await import('./ls.js')).addLsCommand,
  checkout: async () => (await import('./checkout/checkout.js')).addCheckoutCommand,
  cat: async () => (await import('./cat.js')).addCatCommand,
  diff: async () => (await import('./diff.js')).addDiffCommand,
  verify: async () => (await import('./verify.js')).addVerifyCommand,
  rm: async () => (await import('./rm.js')).addRmCommand,
  why: async () => (await import('./why.js')).addWhyCommand,
  pin: async () => (await import('./pin.js')).addPinCommand,
  du: async () => (await import('./admin/du.js')).addDuCommand,
  gc: async () => (await import('./admin/gc.js')).addGcCommand,
  scrub: async () => (await import('./admin/scrub.js')).addScrubCommand,
  path: async () => (await import('./path.js')).addPathCommand,
  sync: async () => (await import('./sync/sync.js')).addSyncCommand,
  trees: async () => (await import('./trees.js')).addTreesCommand,
  file: async () => (await import('./file.js')).addFileCommand,
  block: async () => (await import('./block.js')).addBlockCommand,
  stream: async () => (await import('./stream.js')).addStreamCommand,
  user: async () => (await import('./admin/user.js')).addUserCommand,
  token: async () => (await import('./admin/token.js')).addTokenCommand,
  meta: async () => (await import('./admin/meta.js')).addMetaCommand,
  cluster: async () => (await import('./admin/cluster.js')).addClusterCommand,
  backup: async () => (await import('./admin/backup.js')).addBackupCommand,
  restore: async () => (await import('./admin/restore.js')).addRestoreCommand,
  move: async () => (await import('./admin/move.js')).addMoveCommand,
  rebuild: async () => (await import('./admin/rebuild.js')).addRebuildCommand,
  fsck: async () => (await import('./admin/fsck.js')).addFsckCommand,
  completion: async () => {
    const { addCompletionCommand } = await import('./manual/completion.js');
    return (program) => addCompletionCommand(program, () => createProgram(undefined));
  },
  manual: async () => {
    const { addManualCommand } = await import('./manual/manual.js');
    return (program) => addManualCommand(program, () => createProgram(undefined));
  },
};

async function createProgram(name: string | undefined): Promise<Command> {
  // Set before any command is added, because commands inherit this.
  const program = addSharedOptions(new Command('cairn'))
    .description('A content-addressable blob store: blobs by their BLAKE3 digest.')
    .version(version, '--version')
    .exitOverride()
    .hook('preAction', (_program, command) => expandHomeInOptions(command))
    .configureOutput({ writeOut: (text) => void import('./terminal/print.js').then(({ print }) => print(text)) })
    .showHelpAfterError('(see cairn --help)')
    .addHelpText('after', exitCodesHelp);
  const wanted = name !== undefined && Object.hasOwn(commands, name) ? [commands[name]!] : Object.values(commands);
  for (const load of wanted) (await load())(program);
  return program;
}

/** Runs one command line. Resolves only if the command has not ended the process itself. */
export async function main(argv: readonly string[]): Promise<void> {
  try {
    await (await createProgram(argv[0])).parseAsync([...argv], { from: 'user' });
  } catch (error) {
    if (!(error instanceof CommanderError)) throw error;
    process.exitCode = error.exitCode === 0 ? exitCodes.ok : exitCodes.usage;
  }
}

// If standard error cannot be written, such as to a file on a full disk, the command goes on.
process.stderr.on('error', () => {});
await runToEnd(() => main(process.argv.slice(2)));
