// cairn login and cairn logout. A login is saved as an expiring API token, which concurrent commands can share. A
// session's refresh token would not work here, because it is single-use.

import { hostname } from 'node:os';
import type { Command } from 'commander';
import { formatTime } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { accessLimits } from '../base/limits/access.js';
import { commandName } from '../base/node/command-name.js';
import { shellWord } from '../base/text/shell-word.js';
import { connect } from '../client/connect.js';
import type { AccountClient } from '../client/services/account-client.js';
import { addClientCommand, type CommandContext, runCommand } from './command/command-context.js';
import { anonymousConnection, type Connection, type ConnectionFlags, serverUrls } from './command/connection.js';
import { type SavedLogin, savedLogin, saveLogin, serverNameOf } from './command/saved-logins.js';
import { readAccountName, readLoginPassword } from './terminal/secret-input.js';

/** Lifetime of a command-line login. */
const commandLoginSeconds = 90 * 24 * 3600;

export function addLoginCommand(program: Command): void {
  addClientCommand(program, 'login', {
    summary: 'log in and save a token for later commands',
    details: ['Prompts for the password, or reads it from standard input.'],
    examples: ['cairn login --user ann --server https://cairn.example.com'],
  }).action((_flags: object, command: Command) =>
    runCommand(command, (context) => login(context, command.optsWithGlobals()), anonymousConnection),
  );
}

export function addLogoutCommand(program: Command): void {
  addClientCommand(program, 'logout', {
    summary: 'revoke and delete the saved login',
    examples: ['cairn logout'],
  }).action((_flags: object, command: Command) => runCommand(command, logout, anonymousConnection));
}

async function login(context: CommandContext, { token, user }: ConnectionFlags): Promise<void> {
  const { client, connection, json, output } = context;
  if (token !== undefined) {
    throw new CairnError(
      'invalid_argument',
      'login needs a password; to use a token, pass --token or $CAIRN_TOKEN to other commands',
    );
  }
  const { url } = connection;
  const old = await savedLogin(url);
  await refuseWithoutAccounts(await client.accounts(), url);
  const name = user ?? (await readAccountName());
  const made = await withAccounts(connection, { user: name, password: await readLoginPassword(name) }, (accounts) =>
    accounts.createToken({
      label: `login on ${hostname()}`.slice(0, accessLimits.tokenLabelCharactersMax),
      seconds: commandLoginSeconds,
    }),
  );
  await saveLogin(url, { user: name, token: made.token, id: made.id });
  const until = made.expiresAt === undefined ? undefined : formatTime(made.expiresAt);
  output.line(
    json
      ? JSON.stringify({ server: url, user: name, expires_at: until })
      : `logged in to ${url} as ${name}${until === undefined ? '' : ` until ${until}`}`,
  );
  if (!json && !serverUrls().some((each) => isSameServer(each, url))) {
    const setting = `export CAIRN_SERVER=${shellWord(connection.urls.join(','))}`;
    context.log(`other commands use ${serverUrls()[0]} unless you pass --server, or run: ${setting}`);
  }
  if (process.env.CAIRN_TOKEN !== undefined) context.log('$CAIRN_TOKEN is set, and takes precedence over this login');
  if (old !== undefined) await endLogin(context, old);
}

async function logout(context: CommandContext): Promise<void> {
  const { url } = context.connection;
  const login = await savedLogin(url);
  if (login === undefined) return context.log(`not logged in to ${url}`);
  // Delete the saved login first, because the server may be permanently gone.
  await saveLogin(url, undefined);
  await endLogin(context, login);
}

/** Fails before the password prompt if the server has no accounts. */
async function refuseWithoutAccounts(accounts: AccountClient, url: string): Promise<void> {
  const caller = await accounts.self().catch((error: unknown) => {
    if (error instanceof CairnError && error.code === 'unauthenticated') return undefined;
    throw error;
  });
  if (caller === undefined || caller.account !== undefined) return;
  throw new CairnError(
    'failed_precondition',
    `${url} has no accounts, so no login is needed; create the first account with "${commandName()} user add NAME --role admin"`,
  );
}

async function endLogin({ connection, fail }: CommandContext, { user, token, id }: SavedLogin): Promise<void> {
  try {
    await withAccounts(connection, { token }, (accounts) => accounts.revokeToken(undefined, id));
  } catch (error) {
    // The token has already expired or been revoked.
    if (error instanceof CairnError && (error.code === 'unauthenticated' || error.code === 'not_found')) return;
    const reason = error instanceof Error ? error.message : String(error);
    const message = `the token ${id} was deleted locally but is still valid: ${reason}; to revoke it later: ${commandName()} token revoke ${id} --user ${user} --server ${connection.url}`;
    fail(new CairnError(error instanceof CairnError ? error.code : 'internal', message, { cause: error }));
  }
}

async function withAccounts<T>(
  { url, options }: Connection,
  credentials: { readonly token: string } | { readonly user: string; readonly password: string },
  work: (accounts: AccountClient) => Promise<T>,
): Promise<T> {
  const client = connect(url, { ...options, ...credentials });
  try {
    return await work(await client.accounts());
  } finally {
    client.close();
  }
}

/** With --server, nothing has checked the URLs of $CAIRN_SERVER. */
function isSameServer(unchecked: string, url: string): boolean {
  try {
    return serverNameOf(unchecked) === serverNameOf(url);
  } catch {
    return false;
  }
}
