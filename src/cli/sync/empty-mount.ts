// Keeps a watch from publishing the empty directory that an unmounted disk leaves.

import { opendirSync, statSync } from 'node:fs';
import { CairnError } from '../../base/errors.js';
import { unreadable } from '../../client/local/file-chunks.js';

export class EmptyMountGuard {
  #device: number | undefined;

  /** Throws `failed_precondition` if the directory is empty, and on another device than at the last successful check. */
  check(directory: string): void {
    let device: number;
    let isUnmounted: boolean;
    try {
      device = statSync(directory).dev;
      isUnmounted = device !== (this.#device ?? device) && isEmpty(directory);
    } catch (error) {
      throw unreadable(directory, error);
    }
    if (isUnmounted)
      throw new CairnError(
        'failed_precondition',
        `${directory} is empty and on another device: was its disk unmounted?`,
      );
    this.#device = device;
  }
}

function isEmpty(path: string): boolean {
  using directory = opendirSync(path);
  return directory.readSync() === null;
}
