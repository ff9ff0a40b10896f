// Replaces a regular file atomically, by writing a temporary sibling and renaming it. An existing file keeps its owner,
// mode, symlinks and hard links. If a rename cannot preserve those, the finished temporary file is copied over it. If
// no sibling can be created, the file is overwritten in place.

import { constants, createReadStream, type Stats } from 'node:fs';
import { chmod, chown, type FileHandle, open, readlink, rename, stat } from 'node:fs/promises';
import { dirname, isAbsolute } from 'node:path';
import { pipeline } from 'node:stream/promises';
import { CairnError } from '../../base/errors.js';
import { commandLimits } from '../../base/limits/command.js';
import { isInterruption, TemporaryFile } from './temporary-file.js';
import { unwritable } from './unwritable.js';

/** Writes and closes `file`. It is at `path` until the work calls `stopResuming`, which keeps later runs from continuing it. */
export type FileWork = (file: FileHandle, path: string, stopResuming: () => Promise<void>) => Promise<void>;

/**
 * If `work` fails, an existing file is unchanged, unless it had to be overwritten in place. With a `contentId`, interrupted
 * work leaves its file, and the next work with that id may get it, open for reading too. It must verify what it finds.
 */
export async function writeWhole(path: string, work: FileWork, contentId?: string): Promise<void> {
  try {
    const target = await followLinks(path);
    const old = await stat(target).catch(() => undefined);
    if (old !== undefined) await checkWritable(target);
    // The temporary file must not be more readable than the existing one.
    const temporary = await TemporaryFile.create(target, old === undefined ? 0o666 : 0o600).catch((error: unknown) => {
      if (old === undefined || !isForbidden(error)) throw error;
      return undefined;
    });
    if (temporary === undefined) {
      await work(await openOver(target), target, async () => {});
      return;
    }
    let isInterrupted = false;
    try {
      if (contentId !== undefined) await temporary.resume(contentId);
      await work(temporary.file, temporary.path, () => temporary.stopResuming());
      // Once the file has moved, its resumable name may belong to another run, and `close` must not remove it.
      await temporary.stopResuming();
      await moveOver(temporary.path, target, old);
    } catch (error) {
      isInterrupted = isInterruption(error);
      throw error;
    } finally {
      await temporary.close(isInterrupted);
    }
  } catch (error) {
    throw error instanceof CairnError ? error : unwritable(path, error);
  }
}

/** Resolves a chain of symlinks. The final target need not exist. */
async function followLinks(path: string): Promise<string> {
  let target = path;
  for (let links = 0; links <= commandLimits.followedLinksCountMax; links++) {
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
