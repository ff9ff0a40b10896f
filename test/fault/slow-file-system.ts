// A file system that yields for a random time before each operation. Concurrent operations therefore interleave in many
// orders, which exposes an acknowledgement sent before its data is on disk. Killing the simulated process drops its
// pending operations and releases its locks.

import { setImmediate } from 'node:timers/promises';
import type { FileLock, FileSystem, OpenFile } from '../../src/lib/log/file-system.js';
import { killedWork } from '../support/simulation/killed-work.js';
import type { SeededRandom } from '../support/simulation/random.js';

export async function loiter(random: SeededRandom): Promise<void> {
  for (let turns = random.pick([0, 1, 1, 2, 5]); turns > 0; turns--) await setImmediate();
}

export interface ProcessFileSystem extends FileSystem {
  kill(): Promise<void>;
}

export function slowFileSystem(fs: FileSystem, random: SeededRandom): ProcessFileSystem {
  const locks: FileLock[] = [];
  let killed = false;
  const later = async <T>(act: () => Promise<T>): Promise<T> => {
    await loiter(random);
    killedWork.exists ||= killed;
    return killed ? new Promise<T>(() => {}) : act();
  };
  const slowFile = (file: OpenFile): OpenFile => ({
    path: file.path,
    fd: file.fd,
    size: () => file.size(),
    read: (target, position) => later(() => file.read(target, position)),
    write: (pieces, position) => later(() => file.write(pieces, position)),
    truncate: (size) => later(() => file.truncate(size)),
    sync: () => later(() => file.sync()),
    close: () => file.close(),
  });
  return {
    create: async (path) => slowFile(await later(() => fs.create(path))),
    open: async (path, mode) => {
      const file = await fs.open(path, mode);
      return file && slowFile(file);
    },
    rename: (from, to) => later(() => fs.rename(from, to)),
    remove: (path) => later(() => fs.remove(path)),
    removeDirectory: (path) => later(() => fs.removeDirectory(path)),
    makeDirectory: (path) => later(() => fs.makeDirectory(path)),
    list: (directory) => fs.list(directory),
    syncDirectory: (path) => later(() => fs.syncDirectory(path)),
    space: (directory) => fs.space(directory),
    lock: async (path, holder) => {
      const lock = await fs.lock(path, holder);
      if ('release' in lock) locks.push(lock);
      return lock;
    },
    kill: async () => {
      killed = true;
      for (const lock of locks) await lock.release();
    },
  };
}
