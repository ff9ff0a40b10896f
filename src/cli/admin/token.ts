// cairn token: manages long-lived API tokens. A token's secret is printed only when it is created.

import type { Command } from 'commander';
import { s3KeysOf, s3Region } from '../../api/auth/s3-keys.js';
import { formatTime } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import type { TokenInfo } from '../../client/services/account-client.js';
import { parseDuration } from '../command/duration.js';
import { addCommand, type CommandHelp } from '../command/help.js';
import { formatPath } from '../terminal/format.js';
import type { Row } from '../terminal/output.js';
import { type AccountFlags, addAccountOptions, runAccountCommand } from './account-admin.js';
import { addNamespaceOption, formatRights, type GrantFlags, grantsOf, parseAllow } from './grant-flags.js';

const wholeToken = /^eyJ[\w-]+\./;

interface TokenFlags extends AccountFlags {
  readonly account?: string;
}

interface CreateFlags extends TokenFlags, GrantFlags {
  readonly label?: string;
  readonly expires?: number;
  readonly s3?: boolean;
}

export function addTokenCommand(program: Command): void {
  const token = addCommand(program, 'token', {
    summary: 'manage long-lived API tokens',
    examples: ['cairn token create --label ci --allow read,write'],
  });
  const add = (name: string, help: CommandHelp) =>
    addAccountOptions(addCommand(token, name, help)).option(
      '--account <name>',
      'account that owns the tokens; for admins and with --data (default: your own)',
    );
  const create = add('create', {
    summary: 'create a token and print it',
    details: [
      'Without --allow or --namespace, the token has all rights of its account. Give a job only those that it needs.',
      'The token is shown only once. A caller with an OIDC token gets one with the same grants that lasts a build.',
    ],
    examples: [
      'cairn token create --label ci --allow read,write --expires 90d',
      'cairn token create --s3 --namespace ml --expires 30d',
      'cairn token create --account ci --namespace web/main=read --namespace web/pr=read,write',
    ],
  });
  addNamespaceOption(create, 'restrict the token to this namespace, with these operations or those of --allow')
    .option('--label <text>', 'description shown by "token list"')
    .option(
      '--allow <operations>',
      'restrict the token to a comma-separated list of: read, write, delete, admin, node',
      parseAllow,
    )
    .option('--expires <time>', 'lifetime, such as 90d, 12h, 30m or 60s (default: until revoked)', parseDuration)
    .option('--s3', 'print the token as S3 credentials, in lines for a shell; it only reads, unless you allow more')
    .action((flags: CreateFlags, command: Command) =>
      runAccountCommand(command, async (admin, { output, json, log }) => {
        const { account, label, expires, s3 } = flags;
        const byDefault = s3 ? (['read'] as const) : undefined;
        const grants = grantsOf(flags, byDefault)?.map((grant) =>
          grant.operations.length > 0 ? grant : { namespace: grant.namespace },
        );
        const made = await admin.createToken({
          account,
          label,
          grants,
          operations: grants ? undefined : (flags.allow ?? byDefault),
          seconds: expires,
        });
        const variables = s3 ? s3Variables(made.token) : undefined;
        if (json) output.line(JSON.stringify({ ...tokenJson(made), token: made.token, s3: variables }));
        else {
          if (variables === undefined) output.line(made.token);
          for (const [name, value] of Object.entries(variables ?? {})) output.line(`export ${name}=${value}`);
          if (made.id !== '') log(`token ${made.id}`);
          log(describeRights(made, grants === undefined && flags.allow === undefined && !s3));
          if (made.parentId !== undefined) {
            log('it expires with the login or token that created it; pass --user to create an independent token');
          }
        }
      }),
    );
  add('list', {
    summary: 'list the tokens of an account',
    details: ['Prints "id operations expiry label" for each token. --json adds the parent token.'],
    examples: ['cairn token list --account ci'],
  }).action((flags: TokenFlags, command: Command) =>
    runAccountCommand(command, async (admin, { output, json }) => {
      for await (const each of admin.tokens(flags.account)) {
        if (json) output.line(JSON.stringify(tokenJson(each)));
        else output.row(rowOf(each), (cells) => cells.join(' ').trimEnd());
      }
    }),
  );
  add('revoke', {
    summary: 'revoke tokens and the tokens created with them',
    examples: ['cairn token revoke TOKEN_ID'],
  })
    .argument('<id...>', 'token IDs, as printed by "token list"')
    .action((ids: string[], flags: TokenFlags, command: Command) =>
      runAccountCommand(command, async (admin, { fail }) => {
        for (const id of ids) {
          // The server would repeat the secret in its error and in the audit log.
          if (wholeToken.test(id))
            fail(
              new CairnError('not_found', 'that is a token, and nothing was revoked; give its ID from "token list"'),
            );
          else await admin.revokeToken(flags.account, id).catch((error: unknown) => fail(error, { id }));
        }
      }),
    );
  addRotateKey(token);
}

/** An unrestricted token that lists no grants follows those of its account. */
function describeRights({ operations, grants, expiresAt, parentId }: TokenInfo, isUnrestricted: boolean): string {
  const followsAccount = isUnrestricted && grants === undefined && !operations.includes('delete');
  const rights = [
    ...(operations.length > 0 ? [`${operations.join(', ')} on the whole store`] : []),
    ...(grants ?? []).map((grant) => `${grant.operations.join(', ')} in ${grant.namespace}`),
    ...(followsAccount ? ['all that the grants of its account allow'] : []),
  ];
  const endless = parentId === undefined ? ', and is valid until it is revoked' : '';
  return `it allows ${rights.join('; ')}${expiresAt === undefined ? endless : `, and is valid until ${formatTime(expiresAt)}`}`;
}

/** The values need no quotes in a shell. Some tools read one name of the region, and some the other. */
function s3Variables(token: string): Record<string, string> {
  const { accessKeyId, secretAccessKey } = s3KeysOf(token);
  return {
    AWS_ACCESS_KEY_ID: accessKeyId,
    AWS_SECRET_ACCESS_KEY: secretAccessKey,
    AWS_REGION: s3Region,
    AWS_DEFAULT_REGION: s3Region,
  };
}

function addRotateKey(token: Command): void {
  addAccountOptions(
    addCommand(token, 'rotate-key', {
      summary: 'rotate the token signing key',
      details: ['Invalidates all logins and tokens, immediately or after --overlap.'],
      examples: ['cairn token rotate-key --overlap 7d'],
    }),
  )
    .option('--overlap <time>', 'keep accepting the old key for this long, such as 7d or 12h', parseDuration)
    .action(({ overlap = 0 }: { overlap?: number }, command: Command) =>
      runAccountCommand(command, (admin) => admin.rotateKey(overlap)),
    );
}

function tokenJson({ id, label, operations, grants, createdAt, expiresAt, parentId }: TokenInfo) {
  const ends = expiresAt !== undefined && { expires_at: formatTime(expiresAt) };
  return { id, label, operations, grants, created_at: formatTime(createdAt), ...ends, parent_id: parentId };
}

function rowOf({ id, label, operations, grants, expiresAt }: TokenInfo): Row {
  const end = expiresAt === undefined ? 'never' : formatTime(expiresAt);
  return { ID: id, RIGHTS: formatRights(operations, grants), EXPIRES: end, LABEL: formatPath(label) };
}
