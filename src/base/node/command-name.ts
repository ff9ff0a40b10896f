// The command as the user would type it in the current directory, for messages that suggest a command.

import { realpathSync } from 'node:fs';
import { relative, sep } from 'node:path';

/** Returns `cairn` for an installed package, which is on the PATH; in a checkout, a relative path like `bin/cairn`. */
export function commandName(program: string = process.argv[1] ?? ''): string {
  const path = realpathSync(program);
  return path.includes(`${sep}node_modules${sep}`) ? 'cairn' : relative(process.cwd(), path);
}
