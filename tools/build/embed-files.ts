// Embeds the files that the code reads with `readPackageFile`, so that their packages need not be installed.

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { dirname, join } from 'node:path';
import type { Plugin } from 'rolldown';

const call = /\breadPackageFile\('([^']+)', '([^']+)'\)/g;

/** Adds the path of each embedded file to `embedded`. */
export function embedFiles(embedded: Set<string>): Plugin {
  return {
    name: 'embed-files',
    transform: {
      filter: { code: 'readPackageFile(' },
      handler: (code) =>
        code.replace(call, (_, specifier: string, relative: string) => {
          const path = join(dirname(createRequire(import.meta.url).resolve(specifier)), relative);
          embedded.add(path);
          return `Buffer.from('${readFileSync(path, 'base64')}', 'base64')`;
        }),
    },
  };
}
