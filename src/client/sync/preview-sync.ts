// A dry run of a sync. It hashes the changed files and asks the server for missing blobs, but stores nothing.

import { type BlobHash, hashKey } from '../../base/digest.js';
import type { NodeSource } from '../../format/tree/node-source.js';
import { treeSource } from '../blobs/tree-source.js';
import { type SyncDeps, type SyncResult, syncDirectory } from './sync-run.js';

export interface PreviewedSync extends SyncResult {
  /** Reads the nodes of the new tree, and those of the server's trees. */
  readonly nodes: NodeSource;
}

export type PreviewDeps = Omit<SyncDeps, 'expect' | 'advance' | 'onPreview' | 'onNode'>;

export async function previewSync(
  deps: PreviewDeps,
  onPreview: SyncDeps['onPreview'] = () => {},
): Promise<PreviewedSync> {
  const built = new Map<string, Uint8Array>();
  const result = await syncDirectory({
    ...deps,
    onPreview,
    expect() {},
    advance() {},
    onNode: ({ hash }, bytes) => built.set(hashKey(hash), bytes),
  });
  const stored = treeSource(deps.client, deps.signal);
  return { ...result, nodes: async (hash: BlobHash) => built.get(hashKey(hash)) ?? stored(hash) };
}
