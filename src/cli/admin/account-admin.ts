// Account and token commands work against a running server, or directly on its metadata.

import { Command, Option } from 'commander';
import type { AccountAdmin } from '../../client/services/account-client.js';
import { addSharedOptions, type CommandContext, runCommand } from '../command/command-context.js';
import { loadServer } from '../command/load-server.js';

export interface AccountFlags {
  readonly data?: string;
  readonly config?: string;
}

export function addAccountOptions(command: Command): Command {
  const config = new Option(
    '--config <file>',
    "work without a server, on the metadata that a server's configuration file names",
  );
  return addSharedOptions(command)
    .option('--data <directory>', 'work offline on the data directory of a stopped server')
    .addOption(config.conflicts('data'));
}

export function runAccountCommand(
  command: Command,
  work: (admin: AccountAdmin, context: CommandContext) => Promise<void>,
): Promise<never> {
  const { data, config: file } = command.optsWithGlobals<AccountFlags>();
  return runCommand(command, async (context) => {
    if (data === undefined && file === undefined) {
      await work(await context.client.accounts(), context);
      return;
    }
    const { withOfflineAccounts } = await loadServer(() => import('../../server/offline/offline-accounts.js'));
    const place = file === undefined ? { data: data! } : await configIn(file);
    await withOfflineAccounts({ ...place, make: command.name() === 'add' }, (admin) => work(admin, context));
  });
}

async function configIn(file: string) {
  const { addServerFlags, configOf } = await loadServer(() => import('../serve/server-flags.js'));
  const serve = new Command();
  addServerFlags(serve);
  const config = configOf(serve.parse(['--config', file], { from: 'user' }));
  return { data: config.data, config };
}
