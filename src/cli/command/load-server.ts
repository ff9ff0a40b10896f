// Loads server modules on demand, because that takes longer than most commands run. They need the native LevelDB
// module, which is not prebuilt for every platform.

import { CairnError } from '../../base/errors.js';

/** Throws `failed_precondition` with installation advice if LevelDB does not load. */
export async function loadServer<Module>(load: () => Promise<Module>): Promise<Module> {
  await import('level').catch((cause: unknown) => {
    const message =
      'LevelDB does not load on this system: install Python 3, make and a C++ compiler, and run "npm rebuild classic-level"';
    throw new CairnError('failed_precondition', message, { cause });
  });
  return load();
}
