// The manifest of chunks that are all known, for clients: the same nodes as `ManifestBuilder` stores, which holds only the open ones.

import type { NamedBlob } from '../../base/blob-store.js';
import type { Digest } from '../../base/digest.js';
import { limits } from '../../base/limits.js';
import type { Chunk } from './chunk.js';
import { encodeBranch, encodeLeaf, type ManifestPart, sumOf } from './manifest-node.js';

/** All nodes, each before its parent: the last one is the root. `digestOf` hashes a node. */
export function manifestOf(chunks: readonly Chunk[], digestOf: (bytes: Uint8Array) => Digest): readonly NamedBlob[] {
  const nodes: NamedBlob[] = [];
  const add = (bytes: Uint8Array) => {
    const digest = digestOf(bytes);
    nodes.push({ digest, bytes });
    return digest.hash;
  };
  let parts: ManifestPart[] = runsOf(chunks).map((run) => ({
    node: add(encodeLeaf(run)),
    bytes: sumOf(run, ({ digest }) => digest.size),
    chunkCount: run.length,
  }));
  for (let level = 1; parts.length > 1; level++) {
    parts = runsOf(parts).map((run) => ({
      node: add(encodeBranch(level, run)),
      bytes: sumOf(run, (part) => part.bytes),
      chunkCount: sumOf(run, (part) => part.chunkCount),
    }));
  }
  return nodes;
}

/** What the nodes of a level have, one after the other. An empty file has a leaf, too. */
function runsOf<Row>(rows: readonly Row[]): (readonly Row[])[] {
  const runs: (readonly Row[])[] = [];
  for (let at = 0; at === 0 || at < rows.length; at += limits.manifestRowsCountMax) {
    runs.push(rows.slice(at, at + limits.manifestRowsCountMax));
  }
  return runs;
}
