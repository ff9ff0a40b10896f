// Finds the files that Cairn loads at run time, such as the scripts of worker threads. They are missing where an
// application has bundled Cairn's code.

import { existsSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { CairnError } from '../errors.js';

/**
 * Resolves `path` against the caller's `import.meta.url`, which a CommonJS bundle lacks. Throws `failed_precondition` if
 * there is no such file. `feature` names what needs it.
 */
export function ownFile(moduleUrl: string | undefined, path: string, feature: string): URL {
  // Threads can load only compiled code, so use dist/ even when Cairn runs from source.
  const compiled = moduleUrl?.replace(/^(.*)\/src\/(.*\.ts)$/, '$1/dist/$2');
  const found = compiled?.startsWith('file:') ? join(dirname(fileURLToPath(compiled)), path) : undefined;
  if (found !== undefined && existsSync(found)) return pathToFileURL(found);
  throw new CairnError(
    'failed_precondition',
    `${feature} needs files that a bundle lacks. Keep the package, cairn or cairn-client, external: ` +
      `with --external:cairn in esbuild, or serverExternalPackages: ['cairn'] in Next.js`,
  );
}
