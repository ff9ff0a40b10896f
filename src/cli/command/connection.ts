// Resolves the server and the credentials from flags, environment variables and saved logins.

import { readFile } from 'node:fs/promises';
import type { Command } from 'commander';
import { CairnError } from '../../base/errors.js';
import { requireCertificate } from '../../base/network/require-certificate.js';
import { commandName } from '../../base/node/command-name.js';
import { decodeText } from '../../base/text/decode-text.js';
import { type CompressionMode, type ConnectOptions, compressionModes } from '../../client/transport/connect-options.js';
import { savedLogin } from './saved-logins.js';

export interface ConnectionFlags {
  readonly server?: string;
  readonly token?: string;
  readonly user?: string;
  readonly ca?: string;
  readonly cert?: string;
  readonly key?: string;
  readonly compression?: string;
  /** False with --no-delta, which only the commands that transfer files take. */
  readonly delta?: boolean;
}

export interface Connection {
  /** The preferred server. */
  readonly url: string;
  /** All servers, in order of preference. */
  readonly urls: readonly string[];
  readonly options: ConnectOptions;
  /** Advice to print if the server rejects the credentials. */
  readonly credentialsAdvice?: string;
}

export const defaultServer = 'http://127.0.0.1:9000';

export function addConnectionOptions(command: Command): Command {
  return command
    .option(
      '--server <url>',
      `server URL, or a comma-separated list for failover (default: $CAIRN_SERVER or ${defaultServer})`,
    )
    .option('--token <token>', 'authenticate with this token (default: $CAIRN_TOKEN, then the saved login)')
    .option('--user <name>', 'log in as this account; prompts for the password unless $CAIRN_PASSWORD is set')
    .option('--ca <file>', 'CA bundle for verifying the server (default: $CAIRN_CA)')
    .option('--cert <file>', 'TLS client certificate')
    .option('--key <file>', 'private key of the client certificate')
    .option(
      '--compression <when>',
      'use zstd: auto (on slow links), always or never (default: $CAIRN_COMPRESSION or auto)',
    );
}

/**
 * Uses the saved login's token only if no user, token or client certificate is given. Throws `invalid_argument` for
 * conflicting credentials, or an unreadable certificate or key file.
 */
export async function connection(flags: ConnectionFlags): Promise<Connection> {
  const { server, token = process.env.CAIRN_TOKEN, user, cert } = flags;
  if (flags.token !== undefined && user !== undefined) {
    throw new CairnError('invalid_argument', '--token and --user are mutually exclusive');
  }
  const { options, ...place } = await anonymousConnection(flags);
  const login = `${commandName()} login${server === undefined ? '' : ` --server ${server}`}`;
  const credentialsAdvice = `log in with "${login}", or pass --user, --token or $CAIRN_TOKEN`;
  if (user !== undefined) {
    const { readOwnPassword } = await import('../terminal/secret-input.js');
    return { ...place, options: { ...options, user, password: await readOwnPassword(user) }, credentialsAdvice };
  }
  if (token !== undefined || cert !== undefined) {
    const isFromVariable = token !== undefined && flags.token === undefined;
    const advice = isFromVariable
      ? `the token comes from $CAIRN_TOKEN${token === '' ? ', which is empty' : ''}: unset it and ${credentialsAdvice}`
      : credentialsAdvice;
    return { ...place, options: { ...options, token }, credentialsAdvice: advice };
  }
  const saved = (await Promise.all(place.urls.map(savedLogin))).find((each) => each !== undefined);
  if (saved === undefined) return { ...place, options, credentialsAdvice };
  return { ...place, options: { ...options, token: saved.token }, credentialsAdvice: `log in again: ${login}` };
}

/** What to do about an `unauthenticated` error. `usual` is the connection's `credentialsAdvice`. */
export function adviceOnCredentials({ reason }: CairnError, usual: string): string {
  return reason === 'upstream_credentials'
    ? "pass --user, or a token of this tier's upstream with --token or $CAIRN_TOKEN"
    : usual;
}

/** The connection without a token or a password. */
export async function anonymousConnection(flags: ConnectionFlags): Promise<Connection> {
  const { server, ca = process.env.CAIRN_CA, cert, key, delta } = flags;
  const compression = compressionOf(flags);
  const [caPem, certPem, keyPem] = await Promise.all([ca, cert, key].map(readPem));
  if (ca !== undefined) requireCertificate(caPem!, ca);
  const urls = serverUrls(server);
  return { url: urls[0]!, urls, options: { ca: caPem, cert: certPem, key: keyPem, compression, delta } };
}

/** `server` is the value of --server. */
export function serverUrls(server = process.env.CAIRN_SERVER ?? defaultServer): string[] {
  return server.split(',').map((url) => url.trim());
}

function compressionOf({ compression }: ConnectionFlags): CompressionMode {
  const text = compression ?? (process.env.CAIRN_COMPRESSION || 'auto');
  const mode = compressionModes.find((each) => each === text);
  if (mode !== undefined) return mode;
  const source = compression === undefined ? '$CAIRN_COMPRESSION' : '--compression';
  throw new CairnError('invalid_argument', `${source} must be auto, always or never, not ${JSON.stringify(text)}`);
}

async function readPem(path: string | undefined): Promise<string | undefined> {
  if (path === undefined) return undefined;
  try {
    return decodeText(await readFile(path));
  } catch (cause) {
    throw new CairnError('invalid_argument', `${path} cannot be read: ${(cause as Error).message}`, { cause });
  }
}
