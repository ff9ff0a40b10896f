import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import type { SafeDirectory } from '../../../src/client/checkout/safe-directory.js';
import { TrustedFiles } from '../../../src/client/checkout/trusted-files.js';
import { ReliableTimes } from '../../../src/client/local/reliable-times.js';
import type { FileItem } from '../../../src/format/tree/tree-item.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { withDirectory } from '../../support/stores/local-store.js';

const item: FileItem = {
  kind: 'file',
  path: 'a',
  digest: digestBlob(Buffer.from('tree')),
  executable: false,
  readonly: false,
};

/** Takes the steps of a checkout that writes nothing. Returns whether it had to read the file. */
function checkOut(path: string, isSame: boolean): boolean {
  const trusted = new TrustedFiles(path, systemClock);
  const directory = { path } as SafeDirectory;
  const isRead = trusted.compare({ item, index: 0, name: 'a', directory, existing: 'file' }) === undefined;
  if (isRead) trusted.onCompared(item, isSame);
  trusted.save();
  return isRead;
}

it.each([
  { name: 'reads an old file that matches the tree only once', content: 'tree', want: [true, false] },
  { name: 'reads an old edit of the same size in every checkout', content: 'edit', want: [true, true] },
])('$name', ({ content, want }) =>
  withDirectory(async (path) => {
    // The file counts as older than the writeback delay, which on tmpfs no clock could achieve.
    const isOld = vi.spyOn(ReliableTimes.prototype, 'has').mockReturnValue(true);
    vi.stubEnv('XDG_CACHE_HOME', join(path, 'cache'));
    onTestFinished(() => {
      isOld.mockRestore();
      vi.unstubAllEnvs();
    });
    writeFileSync(join(path, 'a'), content);
    const isSame = content === 'tree';
    expect([checkOut(path, isSame), checkOut(path, isSame)]).toEqual(want);
  }),
);
