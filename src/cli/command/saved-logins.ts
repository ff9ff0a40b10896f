// The logins that `cairn login` saves: for each server a token, in one file that only
// its owner can read. If two logins are saved at the same moment, one may be lost.

import { type FileHandle, open } from 'node:fs/promises';
import { homedir } from 'node:os';
import { isAbsolute, join } from 'node:path';
import { decodeText } from '../../base/decode-text.js';
import { CairnError } from '../../base/errors.js';
import { addressOf } from '../../client/transport/address.js';
import { unreadable } from '../terminal/file-chunks.js';
import { replacePrivateFile } from '../terminal/private-file.js';
import { unwritable } from '../terminal/unwritable.js';

export interface SavedLogin {
  readonly user: string;
  readonly token: string;
  /** The token can be revoked by this id. */
  readonly id: string;
}

/** By origin and path of the server. */
type SavedLogins = Readonly<Record<string, SavedLogin>>;

/**
 * Throws `failed_precondition` if others can read the file. Every command calls this,
 * so users without a home directory, or who may not look into it, have no login.
 */
export async function savedLogin(url: string): Promise<SavedLogin | undefined> {
  const path = loginsPath();
  const logins = path === undefined ? {} : await readLogins(path);
  const name = nameOf(url);
  return Object.hasOwn(logins, name) ? logins[name] : undefined;
}

/** If `login` is undefined, the saved login is forgotten. */
export async function saveLogin(url: string, login: SavedLogin | undefined): Promise<void> {
  const path = loginsPath();
  if (path === undefined) {
    throw new CairnError('failed_precondition', 'there is no home to keep a login in: name one with $HOME');
  }
  const { [nameOf(url)]: _, ...others } = await readLogins(path);
  const logins: SavedLogins = login === undefined ? others : { ...others, [nameOf(url)]: login };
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
    // The system knows no home directory of this user.
    return undefined;
  }
}

function nameOf(url: string): string {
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
  throw new CairnError('failed_precondition', `${path} does not hold logins: delete it, and log in again`);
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
    `others can read or change ${path}, which holds your logins: chmod 600 ${path}, and log in again if somebody may have read it`,
  );
}
