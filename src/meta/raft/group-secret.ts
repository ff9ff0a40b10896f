// The secret that protects the peer port. Each call but `Hello` must carry the group id, which
// derives from the random ids of the initial members. So the id serves as the secret: once accounts exist, `Hello`
// reveals it only to callers that already know it. Members keep it in their state, however long they are down. A new
// node gets it from a file that every member writes.

import { timingSafeEqual } from 'node:crypto';
import { basename, join } from 'node:path';
import { Code, ConnectError } from '@connectrpc/connect';
import { CairnError } from '../../base/errors.js';
import { decodeText } from '../../base/text/decode-text.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import { replaceFile } from '../../lib/log/replace-file.js';
import { readSmallFile } from '../../lib/log/small-file.js';

/** The header of a `Hello` request that carries the secret. */
export const secretHeader = 'cairn-group-secret';
/** The header of a refusal that carries the percent-encoded path of the member's secret file. */
const fileHeader = 'cairn-group-secret-file';
const fileName = 'SECRET';

interface SecretFile {
  readonly secret: string;
  /** The peer port of the member that wrote the file. */
  readonly port: number;
}

export function secretPath(directory: string): string {
  return join(directory, fileName);
}

/** Does not write if the file is up to date. */
export async function writeSecretFile(fs: FileSystem, path: string, { secret, port }: SecretFile): Promise<void> {
  const content = Buffer.from(`${JSON.stringify({ secret, port })}\n`);
  if (!(await readSmallFile(fs, path))?.equals(content)) await replaceFile(fs, path, content);
}

/** Throws `invalid_argument` unless it is a valid secret file. */
export async function readSecretFile(fs: FileSystem, path: string): Promise<SecretFile> {
  const bytes = await readSmallFile(fs, path);
  if (bytes === undefined) throw new CairnError('invalid_argument', `${path} does not exist`);
  try {
    const { secret, port } = JSON.parse(decodeText(bytes)) as SecretFile;
    if (/^[0-9a-f]{16}$/.test(secret) && Number.isInteger(port)) return { secret: String(secret), port };
  } catch {
    // The parser's error would quote the secret.
  }
  throw new CairnError('invalid_argument', `${path} is not a copy of a member's raft/${fileName}`);
}

/** Compares in constant time. */
export function isSecret(presented: string, secret: string): boolean {
  const [a, b] = [Buffer.from(presented), Buffer.from(secret)];
  return a.length === b.length && timingSafeEqual(a, b);
}

/** The response to a `Hello` without the secret. */
export function secretRequired(path: string): ConnectError {
  const message = `the group has accounts, so joining requires its secret: pass --join-secret-file with a copy of raft/${fileName} from a member's data directory`;
  return new ConnectError(message, Code.Unauthenticated, { [fileHeader]: encodeURIComponent(path) });
}

/**
 * Reads the secret from the file that a refusal names, if the member is on this machine and the file is readable. The
 * file must belong to the port that was called, so that another listener cannot trick this node into sending it a
 * group's secret.
 */
export async function localSecret(fs: FileSystem, address: string, refusal: ConnectError): Promise<string | undefined> {
  const port = /^(?:127(?:\.\d+){3}|localhost|\[::1\]):(\d+)$/.exec(address)?.[1];
  try {
    const path = decodeURIComponent(refusal.metadata.get(fileHeader) ?? '');
    if (port === undefined || basename(path) !== fileName) return undefined;
    const file = await readSecretFile(fs, path);
    return file.port === Number(port) ? file.secret : undefined;
  } catch {
    return undefined;
  }
}
