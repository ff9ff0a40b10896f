// Replaces a regular file atomically, by writing a temporary sibling and renaming it. An existing file keeps its owner,
// mode, symlinks and hard links. If a rename cannot preserve those, the finished temporary file is copied over it. If
// no sibling can be created, the file is overwritten in place.

import { constants, createReadStream, type Stats } from 'node:fs';
import { chmod, chown, type FileHandle, open, readlink, rename, rm, stat } from 'node:fs/promises';
import { basename, dirname, isAbsolute } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { systemRandom, uniqueName } from '../../base/random.js';
import { unwritable } from '../../client/local/unwritable.js';

/** Writes and closes `file`, which is at `path` in the meantime. */
export type FileWork = (file: FileHandle, path: string) => Promise<void>;

/** If `work` fails, an existing file is unchanged, unless it had to be overwritten in place. */
export async function writeWhole(path: string, work: FileWork): Promise<void> {
  try {
    const target = await followLinks(path);
    const old = await stat(target).catch(() => undefined);
    if (old !== undefined) await checkWritable(target);
    const temporary = `${dirname(target)}/${basename(target).slice(0, 50)}.${uniqueName(systemRandom)}.part`;
    // The temporary file must not be more readable than the existing one.
    const file = await open(temporary, 'wx', old === undefined ? 0o666 : 0o600).catch((error: unknown) => {
      if (old === undefined || !isForbidden(error)) throw error;
      return undefined;
    });
    if (file === undefined) {
      await work(await openOver(target), target);
      return;
    }
    try {
      await work(file, temporary);
      await moveOver(temporary, target, old);
    } finally {
      await rm(temporary, { force: true });
    }
  } catch (error) {
    throw error instanceof CairnError ? error : unwritable(path, error);
  }
}

/** Resolves a chain of symlinks. The final target need not exist. */
async function followLinks(path: string): Promise<string> {
  let target = path;
  for (let links = 0; links <= limits.followedLinksCountMax; links++) {
    const next = await readlink(target).catch(() => undefined);
    if (next === undefined) return target;
    target = isAbsolute(next) ? next : `${dirname(target)}/${next}`;
  }
  throw new CairnError('failed_precondition', `${path} leads through too many symbolic links`);
}

/** A rename would bypass the file's own write permission, so check it. */
async function checkWritable(target: string): Promise<void> {
  try {
    await (await open(target, constants.O_WRONLY)).close();
  } catch (error) {
    // A running program can be replaced, but not written to.
    if ((error as NodeJS.ErrnoException).code !== 'ETXTBSY') throw error;
  }
}

function isForbidden(error: unknown): boolean {
  return ['EACCES', 'EPERM', 'EROFS'].includes((error as NodeJS.ErrnoException).code ?? '');
}

function openOver(target: string): Promise<FileHandle> {
  return open(target, constants.O_WRONLY | constants.O_TRUNC);
}

async function moveOver(temporary: string, target: string, old: Stats | undefined): Promise<void> {
  if (old === undefined) return rename(temporary, target);
  if (old.nlink === 1 && (await copyOwnerAndMode(temporary, old))) {
    // A bind-mounted file cannot be replaced by a rename.
    const isMoved = await rename(temporary, target).then(
      () => true,
      () => false,
    );
    if (isMoved) return;
  }
  await pipeline(createReadStream(temporary), (await openOver(target)).createWriteStream());
}

/** Copies the owner and mode to the temporary file. Returns false if that is not permitted. */
async function copyOwnerAndMode(temporary: string, { uid, gid, mode }: Stats): Promise<boolean> {
  try {
    const made = await stat(temporary);
    if (made.uid !== uid || made.gid !== gid) await chown(temporary, uid, gid);
    await chmod(temporary, mode & 0o7777);
    return true;
  } catch {
    return false;
  }
}
