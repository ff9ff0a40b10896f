// cairn user: manages accounts. Passwords come from a prompt or from standard input.

import { Argument, type Command, Option } from 'commander';
import { formatTime } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import type { AccountInfo, GrantInfo, RoleName } from '../../client/services/account-client.js';
import type { ConnectionFlags } from '../command/connection.js';
import { addCommand, type CommandHelp } from '../command/help.js';
import { formatPath } from '../terminal/format.js';
import type { Output } from '../terminal/output.js';
import { readNewPassword, readOwnPassword } from '../terminal/secret-input.js';
import { type AccountFlags, addAccountOptions, runAccountCommand } from './account-admin.js';
import {
  addNamespaceOption,
  formatRights,
  type GrantFlags,
  grantOperations,
  grantsOf,
  parseGrant,
} from './grant-flags.js';

interface AddFlags extends AccountFlags, GrantFlags {
  readonly role?: RoleName;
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
  const create = add('add', {
    summary: 'create an account',
    details: [
      'Prompts for the password, or reads it from standard input. The first account must be an admin.',
      'Without --role or --namespace, the account has no rights.',
    ],
    examples: ['cairn user add ann --role admin', 'cairn user add ci --namespace web --no-password'],
  });
  addNamespaceOption(create, 'grant these operations in this namespace (default: read,write,delete)')
    .argument('<name>', 'account name: lower-case letters, digits and . _ @ -')
    .addOption(new Option('--role <role>', 'role on the whole store, in every namespace').choices(roleNames))
    .option('--email <address>', 'contact address')
    .option('--no-password', 'set no password; the account uses only tokens and client certificates')
    .action((name: string, flags: AddFlags, command: Command) =>
      runAccountCommand(command, async (admin, { output, json, log }) => {
        const { role, email } = flags;
        const grants = grantsOf(flags, grantOperations);
        if (role && grants) {
          const advice =
            'omit one of them. For both kinds of rights, add the account with its role, and then use "user grant"';
          throw new CairnError(
            'invalid_argument',
            `--role applies to the whole store, which --namespace does not restrict: ${advice}`,
          );
        }
        const password = flags.password ? await readNewPassword(name) : undefined;
        show(output, await admin.addAccount({ name, roles: role ? [role] : [], grants, password, email }), json);
        if (!role && !grants) log(`${name} has no rights yet: use "user grant" or "user role"`);
      }),
    );
  add('list', {
    summary: 'list the accounts',
    details: ['Prints "name rights created email" for each account. The rights are its roles and grants.'],
    examples: ['cairn user list'],
  }).action((_flags: object, command: Command) =>
    runAccountCommand(command, async (admin, { output, json }) => {
      for await (const account of admin.accounts()) {
        show(output, account, json);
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
    .addArgument(new Argument('<role>', 'new role; none leaves only the grants').choices([...roleNames, 'none']))
    .action((name: string, role: RoleName | 'none', _flags: object, command: Command) =>
      runAccountCommand(command, async (admin, { output, json }) => {
        show(output, await admin.setRoles(name, role === 'none' ? [] : [role]), json);
      }),
    );
  add('grant', {
    summary: 'allow an account operations in a namespace',
    details: [
      'Replaces its earlier grant for that namespace, and takes effect immediately. Its role still applies everywhere.',
    ],
    examples: ['cairn user grant ann web', 'cairn user grant ann mobile=read'],
  })
    .argument('<name>', 'account name')
    .argument(
      '<namespace[=operations]>',
      'namespace, and a list of operations (default: read,write,delete); cache writes only cache keys',
      parseGrant,
    )
    .action((name: string, grant: GrantInfo, _flags: object, command: Command) =>
      runAccountCommand(command, async (admin, { output, json, log }) => {
        const account = await admin.setGrant(name, grantsOf({ namespace: [grant] }, grantOperations)![0]!);
        show(output, account, json);
        if (account.roles.length === 0) return;
        log(`its role still applies to the whole store; "cairn user role ${name} none" leaves only the grants`);
      }),
    );
  add('revoke', {
    summary: 'remove the grant of an account for a namespace',
    examples: ['cairn user revoke ann mobile'],
  })
    .argument('<name>', 'account name')
    .argument('<namespace>', 'namespace, as "user list" prints it')
    .action((name: string, namespace: string, _flags: object, command: Command) =>
      runAccountCommand(command, async (admin, { output, json }) => {
        show(output, await admin.setGrant(name, { namespace, operations: [] }), json);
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

function show(output: Output, { name, roles, grants, email, createdAt }: AccountInfo, json: boolean): void {
  const made = formatTime(createdAt);
  const row = { NAME: name, RIGHTS: formatRights(roles, grants), CREATED: made, EMAIL: formatPath(email) };
  if (json) output.line(JSON.stringify({ name, roles, grants, email, created_at: made }));
  else output.row(row, (cells) => cells.join(' ').trimEnd());
}
