// The command as the user would type it in the current directory, for messages that suggest a command.

import { existsSync, realpathSync } from 'node:fs';
import { delimiter, join, relative, sep } from 'node:path';
import { shellWord } from '../text/shell-word.js';

/** Returns `cairn` for a package or a program on the PATH; otherwise a relative path like `bin/cairn`. */
export function commandName(program = process.argv[1] ?? '', searchPath = process.env.PATH ?? ''): string {
  // Another program may have embedded the server.
  if (!existsSync(program)) return 'cairn';
  const path = realpathSync(program);
  const found = searchPath
    .split(delimiter)
    .map((folder) => join(folder, 'cairn'))
    .find(existsSync);
  const isInstalled =
    path.includes(`${sep}node_modules${sep}`) || (found !== undefined && realpathSync(found) === path);
  return isInstalled ? 'cairn' : shellWord(relative(process.cwd(), path));
}
