// GetTree: streams each directory below a root once. Missing directories are skipped, as the API specifies.

import { yieldTurn } from '../../../base/async/interruptible.js';
import type { NamedBlobs } from '../../../base/blob-store.js';
import { hashKey } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import {
  type Directory,
  DirectorySchema,
  type GetTreeRequest,
} from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import { refuseTooMany } from '../../rpc/blobs/missing-digests.js';
import { readMessage } from './read-message.js';
import { fromRemoteDigest } from './remote-digest.js';

export async function* walkTree(
  store: NamedBlobs,
  { rootDigest, pageSize, pageToken }: GetTreeRequest,
  signal: AbortSignal,
): AsyncGenerator<{ directories: Directory[] }> {
  if (pageToken !== '')
    throw new CairnError('invalid_argument', 'page_token must be empty: the whole tree is returned in one call');
  const root = fromRemoteDigest(rootDigest);
  const seen = new Set([hashKey(root.hash)]);
  const pending = [root];
  let directories: Directory[] = [];
  let bytes = 0;
  for (let digest = pending.pop(); digest !== undefined; digest = pending.pop()) {
    await yieldTurn(signal);
    const stored = await readMessage(store, DirectorySchema, digest);
    if (stored === undefined) {
      if (digest === root) throw new CairnError('not_found', 'root directory not found');
      continue;
    }
    const directory = stored.message;
    for (const child of directory.directories) {
      const below = fromRemoteDigest(child.digest);
      if (seen.has(hashKey(below.hash))) continue;
      seen.add(hashKey(below.hash));
      refuseTooMany(seen.size, limits.remoteDirectoriesCountMax, 'directories');
      pending.push(below);
    }
    directories.push(directory);
    bytes += digest.size;
    if (bytes < limits.remoteTreePageBytes && directories.length !== pageSize) continue;
    yield { directories };
    directories = [];
    bytes = 0;
  }
  if (directories.length > 0) yield { directories };
}
