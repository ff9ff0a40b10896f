// Account and token commands work against a running server, or offline on a stopped server's data directory.

import type { Command } from 'commander';
import type { AccountAdmin } from '../../client/services/account-client.js';
import { addSharedOptions, type CommandContext, runCommand } from '../command/command-context.js';
import { loadServer } from '../command/load-server.js';

export interface AccountFlags {
  readonly data?: string;
}

export function addAccountOptions(command: Command): Command {
  return addSharedOptions(command).option(
    '--data <directory>',
    'work offline on the data directory of a stopped server',
  );
}

export function runAccountCommand(
  command: Command,
  work: (admin: AccountAdmin, context: CommandContext) => Promise<void>,
): Promise<never> {
  const { data } = command.optsWithGlobals<AccountFlags>();
  return runCommand(command, async (context) => {
    if (data === undefined) {
      await work(await context.client.accounts(), context);
      return;
    }
    const { withOfflineAccounts } = await loadServer(() => import('../../server/offline/offline-accounts.js'));
    await withOfflineAccounts({ data, make: command.name() === 'add' }, (admin) => work(admin, context));
  });
}
