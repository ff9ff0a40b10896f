// The tokens saved by `cairn login`, one per server, in a file that only its owner can read. Concurrent saves are not
// locked, so one may be lost.

import { type FileHandle, open } from 'node:fs/promises';
import { homedir } from 'node:os';
import { isAbsolute, join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { decodeText } from '../../base/text/decode-text.js';
import { unreadable } from '../../client/local/file-chunks.js';
import { replacePrivateFile } from '../../client/local/private-file.js';
import { unwritable } from '../../client/local/unwritable.js';
import { addressOf } from '../../client/transport/address.js';

export interface SavedLogin {
  readonly user: string;
  readonly token: string;
  /** The token's ID, for revoking it. */
  readonly id: string;
}

/** Keyed by the server's origin and path prefix. */
type SavedLogins = Readonly<Record<string, SavedLogin>>;

/**
 * Throws `failed_precondition` if other users can access the file. Every command calls this, so a missing or
 * inaccessible home directory means no login rather than an error.
 */
export async function savedLogin(url: string): Promise<SavedLogin | undefined> {
  const path = loginsPath();
  const logins = path === undefined ? {} : await readLogins(path);
  const name = serverNameOf(url);
  return Object.hasOwn(logins, name) ? logins[name] : undefined;
}

/** An undefined `login` deletes the saved one. */
export async function saveLogin(url: string, login: SavedLogin | undefined): Promise<void> {
  const path = loginsPath();
  if (path === undefined) {
    throw new CairnError('failed_precondition', 'cannot save the login without a home directory: set $HOME');
  }
  const { [serverNameOf(url)]: _, ...others } = await readLogins(path);
  const logins: SavedLogins = login === undefined ? others : { ...others, [serverNameOf(url)]: login };
  try {
    replacePrivateFile(path, `${JSON.stringify(logins, undefined, 2)}\n`);
  } catch (error) {
    throw unwritable(path, error);
  }
}

function loginsPath(): string | undefined {
  const { XDG_CONFIG_HOME: home } = process.env;
  try {
    const config = home !== undefined && isAbsolute(home) ? home : join(homedir(), '.config');
    return join(config, 'cairn', 'logins.json');
  } catch {
    // The user has no home directory.
    return undefined;
  }
}

/** The same for all spellings of a server's URL. */
export function serverNameOf(url: string): string {
  const { origin, prefix } = addressOf(url);
  return `${origin}${prefix}`;
}

async function readLogins(path: string): Promise<SavedLogins> {
  const text = await readPrivateFile(path);
  if (text === undefined) return {};
  try {
    const logins = JSON.parse(text) as SavedLogins;
    if (Object.values(logins).every(({ token, id }) => typeof token === 'string' && typeof id === 'string')) {
      return logins;
    }
  } catch {
    // The error is thrown below.
  }
  throw new CairnError('failed_precondition', `${path} is not a valid login file: delete it and log in again`);
}

/** Undefined if there is no such file, or this user may not read it. */
async function readPrivateFile(path: string): Promise<string | undefined> {
  let file: FileHandle | undefined;
  try {
    file = await open(path);
    const { mode } = await file.stat();
    if ((mode & 0o077) === 0) return decodeText(await file.readFile());
  } catch (error) {
    if (['ENOENT', 'ENOTDIR', 'EACCES'].includes((error as NodeJS.ErrnoException).code ?? '')) return undefined;
    throw unreadable(path, error);
  } finally {
    await file?.close();
  }
  throw new CairnError(
    'failed_precondition',
    `${path} holds your logins but is accessible to other users: run chmod 600 ${path}, and log in again if it may have been read`,
  );
}
