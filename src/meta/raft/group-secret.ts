// The secret that closes the peer port. Every call but `Hello` has to name the group's id, in all releases, and the id comes from the
// random ids of the founders. So the id is the secret: once there are accounts, `Hello` reveals it only to callers that know it. Members
// have it in their state, however long they were away. A new node gets it from the file that each member keeps.

import { timingSafeEqual } from 'node:crypto';
import { basename, join } from 'node:path';
import { Code, ConnectError } from '@connectrpc/connect';
import { decodeText } from '../../base/decode-text.js';
import { CairnError } from '../../base/errors.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import { replaceFile } from '../../lib/log/replace-file.js';
import { readSmallFile } from './small-file.js';

/** Of a `Hello` request: the secret. */
export const secretHeader = 'cairn-group-secret';
/** Of a refusal: the path of the member's file, percent-encoded. */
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

/** `invalid_argument` unless a member has written the file. */
export async function readSecretFile(fs: FileSystem, path: string): Promise<SecretFile> {
  const bytes = await readSmallFile(fs, path);
  if (bytes === undefined) throw new CairnError('invalid_argument', `${path} does not exist`);
  try {
    const { secret, port } = JSON.parse(decodeText(bytes)) as SecretFile;
    if (/^[0-9a-f]{16}$/.test(secret) && Number.isInteger(port)) return { secret: String(secret), port };
  } catch {
    // The error of the parser would quote the file.
  }
  throw new CairnError('invalid_argument', `${path} is no copy of raft/${fileName} of a member`);
}

/** Takes the same time wherever the two differ. */
export function isSecret(presented: string, secret: string): boolean {
  const [a, b] = [Buffer.from(presented), Buffer.from(secret)];
  return a.length === b.length && timingSafeEqual(a, b);
}

/** The response to a `Hello` without the secret. */
export function secretRequired(path: string): ConnectError {
  const message = `the group has accounts and admits only nodes that know its secret: give --join-secret-file with a copy of raft/${fileName} from the data directory of a member`;
  return new ConnectError(message, Code.Unauthenticated, { [fileHeader]: encodeURIComponent(path) });
}

/**
 * The secret from the file that a refusal names, if the member is on this machine and this user may read its file. The file must be
 * that of the port that was called, so that no other listener can make this node send it the secret of some group.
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
