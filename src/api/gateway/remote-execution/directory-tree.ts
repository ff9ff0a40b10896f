// GetTree: streams each directory below a root once. Missing directories are skipped, as the API specifies. A page token
// is the number of directories that the walk has visited, so a later call repeats the walk up to there.

import { yieldTurn } from '../../../base/async/interruptible.js';
import { hashKey } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { NamedBlobs } from '../../../base/store/blob-store.js';
import { mib } from '../../../base/units.js';
import {
  type Directory,
  DirectorySchema,
  type GetTreeRequest,
} from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { refuseTooMany } from '../../rpc/blobs/missing-digests.js';
import { readMessage } from './read-message.js';
import { fromRemoteDigest } from './remote-digest.js';

/** Directories per Remote Execution API tree, and approximate bytes of them per response. */
const remoteDirectoriesCountMax = 1_000_000;
const remoteTreePageBytes = mib;

export async function* walkTree(
  store: NamedBlobs,
  { rootDigest, pageSize, pageToken }: GetTreeRequest,
  signal: AbortSignal,
): AsyncGenerator<{ directories: Directory[]; nextPageToken: string }> {
  if (!/^\d{0,9}$/.test(pageToken)) throw new CairnError('invalid_argument', 'page_token is not from this server');
  const root = fromRemoteDigest(rootDigest);
  const seen = new Set([hashKey(root.hash)]);
  const visits = [root];
  let directories: Directory[] = [];
  let bytes = 0;
  for (const [index, digest] of visits.entries()) {
    await yieldTurn(signal);
    const directory = await readMessage(store, DirectorySchema, digest);
    if (directory === undefined) {
      if (digest === root) throw new CairnError('not_found', 'root directory not found');
      continue;
    }
    for (const child of directory.directories) {
      const below = fromRemoteDigest(child.digest);
      if (seen.has(hashKey(below.hash))) continue;
      seen.add(hashKey(below.hash));
      refuseTooMany(seen.size, remoteDirectoriesCountMax, 'directories');
      visits.push(below);
    }
    if (index < Number(pageToken)) continue;
    if (bytes >= remoteTreePageBytes || (pageSize > 0 && directories.length === pageSize)) {
      yield { directories, nextPageToken: String(index) };
      directories = [];
      bytes = 0;
    }
    directories.push(directory);
    bytes += digest.size;
  }
  yield { directories, nextPageToken: '' };
}
