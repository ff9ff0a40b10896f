// Builds the command-line parser. Commands are loaded lazily: loading all of them takes longer than most commands run.

import { Command, Option } from 'commander';
import { version } from '../server/version.js';
import { addSharedOptions } from './command/command-context.js';
import { environmentHelp } from './command/environment.js';
import { expandHomeInOptions } from './command/expand-home.js';
import { formatHelp, globalOptionsHeading, helpColumnsMax, setHelp } from './command/help.js';
import { exitCodesHelp } from './terminal/exit-codes.js';

type Loader = () => Promise<(program: Command) => void>;

/** By task, in the order of `cairn --help`. */
const commandGroups: Readonly<Record<string, Readonly<Record<string, Loader>>>> = {
  'Run a server:': {
    serve: async () => (await import('./serve/serve.js')).addServeCommand,
    status: async () => (await import('./status/status.js')).addStatusCommand,
  },
  'Store and read blobs by digest:': {
    put: async () => (await import('./put.js')).addPutCommand,
    get: async () => (await import('./get.js')).addGetCommand,
    ls: async () => (await import('./ls.js')).addLsCommand,
    stat: async () => (await import('./stat.js')).addStatCommand,
    rm: async () => (await import('./rm.js')).addRmCommand,
    hash: async () => (await import('./hash.js')).addHashCommand,
    missing: async () => (await import('./missing.js')).addMissingCommand,
    slice: async () => (await import('./slice.js')).addSliceCommand,
    path: async () => (await import('./path.js')).addPathCommand,
  },
  'Store and read directories:': {
    sync: async () => (await import('./sync/sync.js')).addSyncCommand,
    changes: async () => (await import('./sync/changes.js')).addChangesCommand,
    checkout: async () => (await import('./checkout/checkout.js')).addCheckoutCommand,
    cat: async () => (await import('./cat.js')).addCatCommand,
    diff: async () => (await import('./diff.js')).addDiffCommand,
    verify: async () => (await import('./verify.js')).addVerifyCommand,
    trees: async () => (await import('./trees.js')).addTreesCommand,
  },
  'Store and read files and streams:': {
    file: async () => (await import('./file.js')).addFileCommand,
    block: async () => (await import('./block.js')).addBlockCommand,
    stream: async () => (await import('./stream.js')).addStreamCommand,
  },
  'Cache builds:': {
    cache: async () => (await import('./admin/cache.js')).addCacheCommand,
    gocacheprog: async () => (await import('./gocacheprog/gocacheprog.js')).addGocacheprogCommand,
  },
  'Manage space:': {
    du: async () => (await import('./admin/du.js')).addDuCommand,
    why: async () => (await import('./why.js')).addWhyCommand,
    pin: async () => (await import('./pin.js')).addPinCommand,
    gc: async () => (await import('./admin/gc.js')).addGcCommand,
  },
  'Manage access:': {
    login: async () => (await import('./login.js')).addLoginCommand,
    logout: async () => (await import('./login.js')).addLogoutCommand,
    user: async () => (await import('./admin/user.js')).addUserCommand,
    token: async () => (await import('./admin/token.js')).addTokenCommand,
    namespace: async () => (await import('./admin/namespace.js')).addNamespaceCommand,
    link: async () => (await import('./link.js')).addLinkCommand,
  },
  'Back up, check and repair:': {
    backup: async () => (await import('./admin/backup.js')).addBackupCommand,
    restore: async () => (await import('./admin/restore.js')).addRestoreCommand,
    scrub: async () => (await import('./admin/scrub.js')).addScrubCommand,
    fsck: async () => (await import('./admin/fsck.js')).addFsckCommand,
    rebuild: async () => (await import('./admin/rebuild.js')).addRebuildCommand,
  },
  'Administer a deployment:': {
    cluster: async () => (await import('./admin/cluster.js')).addClusterCommand,
    meta: async () => (await import('./admin/meta.js')).addMetaCommand,
    move: async () => (await import('./admin/move.js')).addMoveCommand,
  },
  'Set up the shell:': {
    completion: async () => {
      const { addCompletionCommand } = await import('./manual/completion.js');
      return (program) => addCompletionCommand(program, createProgram);
    },
    manual: async () => {
      const { addManualCommand } = await import('./manual/manual.js');
      return (program) => addManualCommand(program, createProgram);
    },
  },
};

/** Loads only the command `name` if it exists, and all commands otherwise. */
export async function createProgram(name?: string): Promise<Command> {
  const helpWidth = ({ columns }: NodeJS.WriteStream) => Math.min(columns || helpColumnsMax, helpColumnsMax);
  // Each command copies the help, output and exit settings when it is added, so they must be set first.
  const program = addSharedOptions(new Command('cairn'))
    .optionsGroup(globalOptionsHeading)
    .version(version, '--version', 'print the version')
    .addHelpOption(new Option('-h, --help', 'print help'))
    .exitOverride()
    .hook('preAction', (_program, command) => expandHomeInOptions(command))
    .configureHelp({ formatHelp, minWidthToWrap: 20 })
    .configureOutput({
      writeOut: (text) => void import('./terminal/print.js').then(({ print }) => print(text)),
      outputError: (text, write) => write(withoutSecrets(text)),
      getOutHelpWidth: () => helpWidth(process.stdout),
      getErrHelpWidth: () => helpWidth(process.stderr),
    })
    .showHelpAfterError('(see cairn --help)')
    .addHelpText('after', `\n${environmentHelp}\n\n${exitCodesHelp}`);
  setHelp(program, {
    summary: 'store and read content-addressed blobs, directory trees and versioned files',
    details: ['Run "cairn COMMAND --help" for the options and examples of a command.'],
    examples: ['cairn serve --data ./cairn-data', 'cairn put README.md', 'cairn sync ./site --name site'],
  });
  const isKnown = name !== undefined && Object.values(commandGroups).some((group) => Object.hasOwn(group, name));
  for (const [heading, group] of Object.entries(commandGroups)) {
    program.commandsGroup(heading);
    for (const [each, load] of Object.entries(group)) if (!isKnown || each === name) (await load())(program);
  }
  return program;
}

/** An error may quote a URL with a password, or list surplus arguments, one of which may be a misplaced password. */
function withoutSecrets(error: string): string {
  return error
    .replace(/(:\/\/[^\s:/]*:)\S*@/g, '$1***@')
    .replace(/^(error: too many arguments.*? but got \d+): .*\./s, '$1.');
}
