// cairn user: manages accounts. Passwords come from a prompt or from standard input.

import { Argument, type Command, Option } from 'commander';
import { formatTime } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import type { AccountInfo, RoleName } from '../../client/services/account-client.js';
import type { ConnectionFlags } from '../command/connection.js';
import { addCommand, type CommandHelp } from '../command/help.js';
import { formatPath } from '../terminal/format.js';
import { readNewPassword, readOwnPassword } from '../terminal/secret-input.js';
import { type AccountFlags, addAccountOptions, runAccountCommand } from './account-admin.js';

interface AddFlags extends AccountFlags {
  readonly role: RoleName;
  readonly email?: string;
  readonly password: boolean;
}

const roleNames: readonly RoleName[] = ['reader', 'writer', 'admin', 'node'];

export function addUserCommand(program: Command): void {
  const user = addCommand(program, 'user', {
    summary: 'manage accounts',
    examples: ['cairn user add ann --role admin'],
  });
  const add = (name: string, help: CommandHelp) => addAccountOptions(addCommand(user, name, help));
  add('add', {
    summary: 'create an account',
    details: ['Prompts for the password, or reads it from standard input. The first account must be an admin.'],
    examples: ['cairn user add ann --role admin', 'cairn user add ci --role writer --no-password'],
  })
    .argument('<name>', 'account name: lower-case letters, digits and . _ @ -')
    .addOption(new Option('--role <role>', 'role of the account').choices(roleNames).default('reader'))
    .option('--email <address>', 'contact address')
    .option('--no-password', 'set no password; the account uses only tokens and client certificates')
    .action((name: string, flags: AddFlags, command: Command) =>
      runAccountCommand(command, async (admin, { output, json }) => {
        const password = flags.password ? await readNewPassword(name) : undefined;
        const { role, email } = flags;
        output.line(line(await admin.addAccount({ name, roles: [role], password, email }), json));
      }),
    );
  add('list', {
    summary: 'list the accounts',
    details: ['Prints "name roles created email" for each account.'],
    examples: ['cairn user list'],
  }).action((_flags: object, command: Command) =>
    runAccountCommand(command, async (admin, { output, json }) => {
      for await (const account of admin.accounts()) {
        output.line(line(account, json));
        await output.ready();
      }
    }),
  );
  add('role', {
    summary: 'change the role of an account',
    details: ['Takes effect immediately. The password, logins and tokens stay valid.'],
    examples: ['cairn user role ann writer'],
  })
    .argument('<name>', 'account name')
    .addArgument(new Argument('<role>', 'new role').choices(roleNames))
    .action((name: string, role: RoleName, _flags: object, command: Command) =>
      runAccountCommand(command, async (admin, { output, json }) => {
        output.line(line(await admin.setRoles(name, [role]), json));
      }),
    );
  add('remove', { summary: 'delete an account with its logins and tokens', examples: ['cairn user remove ann'] })
    .argument('<name>', 'account name')
    .action((name: string, _flags: object, command: Command) =>
      runAccountCommand(command, (admin) => admin.removeAccount(name)),
    );
  add('passwd', {
    summary: 'change a password',
    details: ['Ends the logins that were made with the old password.'],
    examples: ['cairn user passwd', 'cairn user passwd ann --data /var/lib/cairn'],
  })
    .argument('[name]', 'account name (default: your own)')
    .action((name: string | undefined, _flags: object, command: Command) =>
      runAccountCommand(command, async (admin, { client }) => {
        const { user, data, cert } = command.optsWithGlobals<AccountFlags & ConnectionFlags>();
        const usesSavedLogin = user === undefined && data === undefined && cert === undefined;
        const own = usesSavedLogin ? (await (await client.accounts()).self()).account?.name || undefined : user;
        const isOwn = name === undefined || name === own;
        const oldPassword = isOwn && own !== undefined ? await readOwnPassword(own) : undefined;
        const password = await readNewPassword(name ?? own ?? 'your account');
        await admin.setPassword(name, password, oldPassword).catch((cause: unknown) => {
          // The saved login was just accepted, so the old password must be what was rejected.
          if (!usesSavedLogin || oldPassword === undefined || errorCode(cause) !== 'unauthenticated') throw cause;
          const subject = { kind: 'parameter', id: 'old_password' } as const;
          throw new CairnError('unauthenticated', 'the old password is wrong', { cause, subject });
        });
      }),
    );
}

function line({ name, roles, email, createdAt }: AccountInfo, json: boolean): string {
  const made = formatTime(createdAt);
  return json
    ? JSON.stringify({ name, roles, email, created_at: made })
    : [name, roles.join(','), made, formatPath(email)].join(' ').trimEnd();
}
