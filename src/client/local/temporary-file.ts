// The sibling in which a file is written before it replaces its target. It has a random name, unless it is resumable:
// then it is named by its content, so that a later run finds it. Only the holder of a resumable file's lock may write,
// rename or remove it.

import { constants, type Stats } from 'node:fs';
import { type FileHandle, open, rename, rm } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { type ErrorCode, errorCode } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { loadLockAddon } from '../../base/node/lock-addon.js';
import { temporaryName } from './temporary-name.js';

const interruptions: readonly ErrorCode[] = ['canceled', 'unavailable', 'timeout', 'overloaded', 'unauthenticated'];

/** Whether a later run can continue after this failure. */
export function isInterruption(error: unknown): boolean {
  return interruptions.includes(errorCode(error));
}

export class TemporaryFile {
  #file: FileHandle;
  /** Set while the file has this name. */
  #resumablePath: string | undefined;
  /** A second descriptor, so that the lock outlasts the writer's `close`. */
  #lock: FileHandle | undefined;

  private constructor(
    private readonly stem: string,
    private readonly randomPath: string,
    private readonly mode: number,
    file: FileHandle,
  ) {
    this.#file = file;
  }

  static create(target: string, mode: number): Promise<TemporaryFile> {
    return TemporaryFile.createIn(dirname(target), mode, basename(target).slice(0, 50));
  }

  static async createIn(directory: string, mode: number, prefix = ''): Promise<TemporaryFile> {
    const stem = `${directory}/${prefix}`;
    const path = stem + temporaryName();
    return new TemporaryFile(stem, path, mode, await open(path, 'wx', mode));
  }

  /** The writer must close it. */
  get file(): FileHandle {
    return this.#file;
  }

  get path(): string {
    return this.#resumablePath ?? this.randomPath;
  }

  /**
   * Switches to the resumable file of this content, which may have bytes from an earlier run. Does nothing if another run
   * is using that file, if it is not as a run of this user would leave it, or if locks are unavailable.
   */
  async resume(contentId: string): Promise<void> {
    const fresh = this.#file;
    if (!tryLock(fresh)) return;
    const path = this.stem + temporaryName(contentId);
    const claimed = await claim(path, this.mode, await fresh.stat()).catch(() => undefined);
    if (claimed === undefined) return;
    this.#file = claimed.file;
    this.#lock = claimed.lock;
    this.#resumablePath = path;
    await fresh.close();
    await rm(this.randomPath);
  }

  /** Takes the random name, so that no later run continues the file. Idempotent. */
  async stopResuming(): Promise<void> {
    if (this.#resumablePath === undefined) return;
    await rename(this.#resumablePath, this.randomPath);
    this.#resumablePath = undefined;
  }

  /** Removes the file, unless `mayContinue` is set and a later run would find bytes in it. */
  async close(mayContinue: boolean): Promise<void> {
    try {
      const isKept = mayContinue && this.#resumablePath !== undefined && (await this.#lock!.stat()).size > 0;
      if (!isKept) await rm(this.path, { force: true });
    } finally {
      await this.#lock?.close();
    }
  }
}

interface Claim {
  readonly file: FileHandle;
  readonly lock: FileHandle;
}

/** Opens or creates the file, and locks it. It must have the owner and permissions of `fresh`, a new file beside it. */
async function claim(path: string, mode: number, fresh: Stats): Promise<Claim | undefined> {
  const flags = constants.O_RDWR | constants.O_NOFOLLOW | constants.O_NONBLOCK;
  const lock = await open(path, flags | constants.O_CREAT, mode);
  let file: FileHandle | undefined;
  let claimed: Claim | undefined;
  try {
    if (!tryLock(lock)) return undefined;
    const found = await lock.stat();
    if (!found.isFile() || found.uid !== fresh.uid || found.nlink !== 1) return undefined;
    // The last holder may have renamed the file between the open and the lock.
    file = await open(path, flags);
    if ((await file.stat()).ino !== found.ino) return undefined;
    // Permissions differ if the target has appeared or disappeared since the earlier run.
    if (found.mode !== fresh.mode || found.gid !== fresh.gid) await rm(path);
    else claimed = { lock, file };
    return claimed;
  } finally {
    if (claimed === undefined) await Promise.all([file?.close(), lock.close()]);
  }
}

function tryLock({ fd }: FileHandle): boolean {
  // On SMB, a lock blocks the writes of other descriptors, so it must not cover content. macOS locks only whole files.
  const [offset, length] = process.platform === 'linux' ? [protocolLimits.blobBytesMax, 1] : [0, 0];
  try {
    return loadLockAddon()?.tryLock(fd, offset, length) === true;
  } catch {
    return false;
  }
}
