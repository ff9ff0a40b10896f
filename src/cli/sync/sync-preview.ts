// cairn sync --dry-run: hashes the files and queries the server for missing blobs, but uploads nothing.

import { CairnError } from '../../base/errors.js';
import type { CommandContext } from '../command/command-context.js';
import { count, formatBytes, formatPath } from '../terminal/format.js';
import type { Progress } from '../terminal/progress.js';
import { type SyncDeps, syncDirectory } from './sync-run.js';

export async function previewSync(
  { json, output, log }: CommandContext,
  deps: Omit<SyncDeps, keyof Progress>,
  { watch = false }: { readonly watch?: boolean },
): Promise<void> {
  if (watch) throw new CairnError('invalid_argument', '--dry-run and --watch are mutually exclusive');
  let uploads = 0;
  let uploadBytes = 0;
  const { files } = await syncDirectory({
    ...deps,
    expect: () => {},
    advance: () => {},
    onPreview: (path, bytes) => {
      uploads++;
      uploadBytes += bytes;
      output.line(json ? JSON.stringify({ action: 'upload', path, size: bytes }) : `upload ${formatPath(path)}`);
    },
  });
  const most = `${uploads} of ${count(files, 'file', 'files')}`;
  log(`would upload ${most} (${formatBytes(uploadBytes)})`, { files, uploads, uploadBytes });
}
