// The marker file `restore-unfinished` exists in a data directory during a restore. A server refuses to start on such a
// directory.

import { join } from 'node:path';
import { CairnError } from '../base/errors.js';
import { nodeFileSystem as fs } from '../lib/log/node-file-system.js';
import { replaceFile } from '../lib/log/replace-file.js';

export const unfinishedRestoreFile = 'restore-unfinished';

export function beginRestore(data: string): Promise<void> {
  return replaceFile(fs, join(data, unfinishedRestoreFile), new Uint8Array(0));
}

export async function finishRestore(data: string): Promise<void> {
  await fs.remove(join(data, unfinishedRestoreFile));
  await fs.syncDirectory(data);
}

export async function refuseUnfinishedRestore(data: string): Promise<void> {
  if (!(await fs.list(data)).includes(unfinishedRestoreFile)) return;
  const message = `a restore into ${data} has not finished: run \`cairn restore REPOSITORY --data ${data}\` again to resume it`;
  throw new CairnError('failed_precondition', message);
}
