// Creates a private directory for the Unix domain sockets between threads.

import { join } from 'node:path';
import { makeScratchDirectory } from '../../base/node/scratch-directory.js';

/** The longest path of a Unix domain socket on macOS and the BSDs, without the NUL. Linux allows four more bytes. */
const socketPathBytesMax = 103;
const socketNameBytesMax = 8;

/** The caller must remove the directory. If it is in the data directory, the next start removes it after a crash. */
export function makeSocketDirectory(data: string): Promise<string> {
  return makeScratchDirectory({
    lastResort: join(data, 'temp'),
    pathBytesMax: socketPathBytesMax - socketNameBytesMax,
  });
}
