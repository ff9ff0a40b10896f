// Where a data directory keeps what it knows about its metadata. Each record is a file at the top,
// and a hidden copy in `log/`. A shell pattern such as `meta*` moves the first together with the metadata, and the copy
// then still shows what is missing. A reader believes whichever file claims more.

import { join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { systemCode } from '../../base/node/system-error.js';

export type EvidenceName = 'metadata-known' | 'metadata-reached' | 'has-accounts';

/** The file and its copy, relative to the data directory. */
export function evidenceFiles(name: EvidenceName): readonly [string, string] {
  return [name, `log/.${name}`];
}

/** Calls `write` with the path of the file, and then of its copy. A directory without a log, such as a bucket's, gets no copy. */
export async function writeEvidence(data: string, name: EvidenceName, write: (path: string) => Promise<void>) {
  const [file, copy] = evidenceFiles(name);
  await write(join(data, file));
  await write(join(data, copy)).catch((error: unknown) => {
    if (!(error instanceof CairnError && systemCode(error.cause) === 'ENOENT')) throw error;
  });
}
