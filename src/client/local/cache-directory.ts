// The directory of the files that commands keep between runs. Losing them costs only time.

import { homedir } from 'node:os';
import { isAbsolute, join } from 'node:path';

export function cacheDirectory({ XDG_CACHE_HOME: home }: NodeJS.ProcessEnv = process.env): string {
  return join(home !== undefined && isAbsolute(home) ? home : join(homedir(), '.cache'), 'cairn');
}
