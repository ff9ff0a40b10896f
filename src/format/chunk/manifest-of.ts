// Builds a manifest in memory from a complete chunk list, for clients. The nodes equal those of `ManifestBuilder`.

import type { Digest } from '../../base/digest.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import type { NamedBlob } from '../../base/store/blob-store.js';
import type { Chunk } from './chunk.js';
import { encodeBranch, encodeLeaf, type ManifestChild, sumOf } from './manifest-node.js';

/** Returns all nodes, children before parents, so the root is last. `digestOf` hashes a node. */
export function manifestOf(chunks: readonly Chunk[], digestOf: (bytes: Uint8Array) => Digest): readonly NamedBlob[] {
  const nodes: NamedBlob[] = [];
  const add = (bytes: Uint8Array) => {
    const digest = digestOf(bytes);
    nodes.push({ digest, bytes });
    return digest.hash;
  };
  let children: ManifestChild[] = runsOf(chunks).map((run) => ({
    node: add(encodeLeaf(run)),
    bytes: sumOf(run, ({ digest }) => digest.size),
    chunkCount: run.length,
  }));
  for (let level = 1; children.length > 1; level++) {
    children = runsOf(children).map((run) => ({
      node: add(encodeBranch(level, run)),
      bytes: sumOf(run, (child) => child.bytes),
      chunkCount: sumOf(run, (child) => child.chunkCount),
    }));
  }
  return nodes;
}

/** Splits the rows of a level into nodes. An empty file gets one empty leaf. */
function runsOf<Row>(rows: readonly Row[]): (readonly Row[])[] {
  const runs: (readonly Row[])[] = [];
  for (let at = 0; at === 0 || at < rows.length; at += protocolLimits.manifestRowsCountMax) {
    runs.push(rows.slice(at, at + protocolLimits.manifestRowsCountMax));
  }
  return runs;
}
