// Everything in the metadata that needs blobs.

import { blockRoots } from '../block/block-roots.js';
import { type FileRootsParts, fileRoots } from '../file/file-roots.js';
import { treeRoots } from '../named-tree/tree-roots.js';
import { pinRoots } from '../pin/pin-roots.js';
import { lfsRoots } from '../reference/lfs-rows.js';
import type { RootKind } from '../retain/root.js';
import { streamRoots } from '../stream/stream-roots.js';

export function rootKinds(parts: FileRootsParts): RootKind[] {
  const { store } = parts;
  return [...fileRoots(parts), treeRoots(store), pinRoots(store), blockRoots(store), ...streamRoots(), lfsRoots];
}
