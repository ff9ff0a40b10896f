// Applies the guards of a new version of a named tree, for every client. It must run under the commit's condition on `latest`.

import { type BlobHash, hashesEqual } from '../../base/digest.js';
import type { NodeSource } from '../../format/tree/node-source.js';
import {
  type GuardedVersion,
  refuseShrinking,
  refuseUnseen,
  type VersionGuards,
} from '../../format/tree/version-guards.js';

export async function refuseLoss(
  nodes: NodeSource,
  name: string,
  latest: GuardedVersion | undefined,
  next: { readonly tree: BlobHash; readonly path: string; readonly mayRead: boolean },
  guards: VersionGuards,
): Promise<void> {
  // A repeated call changes nothing, and so loses nothing.
  if (latest !== undefined && hashesEqual(latest.tree, next.tree)) return;
  await refuseUnseen(nodes, name, latest, next.path, guards);
  if (latest !== undefined && !guards.replace) await refuseShrinking(nodes, latest, next);
}
