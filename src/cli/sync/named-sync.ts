// A sync whose tree gets a name. Its blobs are stored as parts, which go with the last name that needs them, and are held until the
// tree has its name. The server names only a tree that it has as a whole. So if a blob is deleted all the same, as may happen
// when the server starts anew, the sync runs again and sends what is missing.

import { hostname } from 'node:os';
import { type BlobHash, hashesEqual } from '../../base/digest.js';
import { errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { CairnClient } from '../../client/cairn-client.js';
import type { NamedTree } from '../../client/services/named-tree-client.js';
import { type SyncDeps, type SyncResult, syncDirectory } from './sync-run.js';

export interface NamedSync {
  readonly result: SyncResult;
  /** Undefined if the tree was the last one already. */
  readonly named: NamedTree | undefined;
}

/** The `last` tree is not named again: somebody else may have given the name to another tree by now. */
export async function syncWithName(deps: SyncDeps, name: string, last: BlobHash | undefined): Promise<NamedSync> {
  const { client, signal } = deps;
  const names = await client.namedTrees();
  for (let round = 1; ; round++) {
    const release = await holdParts(client, signal);
    try {
      const result = await syncDirectory({ ...deps, asParts: true });
      const { tree } = result;
      if (last !== undefined && hashesEqual(last, tree)) return { result, named: undefined };
      try {
        return { result, named: await names.set(name, tree, { host: hostname(), signal }) };
      } catch (error) {
        // The root itself may be what is missing.
        const isIncomplete = ['failed_precondition', 'not_found'].includes(errorCode(error));
        if (!isIncomplete || round === limits.syncRoundsCountMax) throw error;
      }
    } finally {
      release();
    }
  }
}

async function holdParts(client: CairnClient, signal: AbortSignal): Promise<() => void> {
  try {
    return await (await client.retention()).holdParts({ signal });
  } catch (error) {
    // An older server, which stores no blobs as parts.
    if (errorCode(error) === 'unimplemented') return () => {};
    throw error;
  }
}
