// Creates a private directory for the Unix domain sockets between threads.

import { join } from 'node:path';
import { makeScratchDirectory } from '../../base/node/scratch-directory.js';

/** The longest path of a Unix domain socket on macOS and the BSDs, without the NUL. Linux allows four more bytes. */
const socketPathBytesMax = 103;
const socketNameBytesMax = 8;

/**
 * The caller must remove the directory. If it is in the data directory, the next start removes it after a crash. That place
 * comes first for sockets that `mustLast`, because the system cleans the others. Otherwise it comes last, because not every
 * file system can hold sockets.
 */
export function makeSocketDirectory(data: string, mustLast = false): Promise<string> {
  const own = join(data, 'temp');
  const pathBytesMax = socketPathBytesMax - socketNameBytesMax;
  return makeScratchDirectory({ ...(mustLast && { preferred: own }), lastResort: own, pathBytesMax });
}
