// Where the local sockets of workers lie: in a directory of their own, which no other user may enter.

import { join } from 'node:path';
import { makeScratchDirectory } from '../../base/node/scratch-directory.js';

/** Longest path of a local socket on macOS and the BSDs, without the NUL; Linux takes four more bytes. */
const socketPathBytesMax = 103;
const socketNameBytesMax = 8;

/** The caller has to remove the directory. What a crash leaves of it in the data directory is removed at the next start. */
export function makeSocketDirectory(data: string): Promise<string> {
  return makeScratchDirectory({
    lastResort: join(data, 'temp'),
    pathBytesMax: socketPathBytesMax - socketNameBytesMax,
  });
}
