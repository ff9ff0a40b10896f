// Makes files cold, without root's rights.

import { execFile } from 'node:child_process';
import { promisify } from 'node:util';

/** Drops the files above 512 KiB. The kernel keeps pages that it has not written yet, so this syncs them first. */
export async function dropFromPageCache(...directories: string[]): Promise<void> {
  const drop = ['dd', 'if={}', 'iflag=nocache', 'count=0', 'status=none', ';'];
  for (const command of [['sync', '{}', '+'], drop])
    await promisify(execFile)('find', [...directories, '-size', '+512k', '-exec', ...command]);
}
