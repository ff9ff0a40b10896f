// The tree of a cache entry (docs/reference/formats.md, "Cache entries"). Its files are the chunks of two streams:
// `data/` has the contents of all saved files, and `index/` their names and attributes.

import type { Digest } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { kib } from '../../base/units.js';
import type { FileItem } from '../tree/tree-item.js';
import { decodeNode } from '../tree/tree-node.js';

/** Chunks are small blobs, which every backend and protocol handles in batches. */
export const entryChunkSizes = { min: 16 * kib, average: 32 * kib, max: 64 * kib } as const;
/** The nodes and chunks of one entry, about 64 GiB of content. It bounds the work of a lookup. */
const entryBlobsCountMax = 2_000_000;
/** Nodes that are read together. */
const nodesBatchCountMax = 256;

export type EntryChunks = Readonly<Record<'data' | 'index', Digest[]>>;

/** Returns the verified bytes of each node, or undefined if it is missing. */
export type ReadNodes = (nodes: readonly Digest[]) => Promise<readonly (Uint8Array | undefined)[]>;

interface EntryBlobs {
  readonly nodes: readonly Digest[];
  readonly files: readonly FileItem[];
}

export function malformedEntry(problem: string): CairnError {
  return new CairnError('invalid_argument', `the cache entry is malformed: ${problem}`);
}

export function evictedEntry(): CairnError {
  return new CairnError('not_found', 'a part of the cache entry is missing');
}

const pathOf = (stream: string, index: number) => `${stream}/${String(index).padStart(7, '0')}`;

/** In the order of the tree. */
export function* entryItems(chunks: EntryChunks): Generator<FileItem> {
  for (const stream of ['data', 'index'] as const) {
    for (const [index, digest] of chunks[stream].entries()) {
      yield { kind: 'file', path: pathOf(stream, index), digest, executable: false, readonly: false };
    }
  }
}

/**
 * Reads a tree level by level, which takes few round trips. Throws `not_found` for a missing node, `invalid_argument` for a
 * malformed one, and `too_large`.
 */
export function entryBlobs(read: ReadNodes, root: Digest): AsyncGenerator<EntryBlobs> {
  let count = 0;
  async function* below(level: readonly Digest[], depth: number): AsyncGenerator<EntryBlobs> {
    if (depth > protocolLimits.treeHeightMax || level.some(({ size }) => size > protocolLimits.treeNodeBytesMax)) {
      throw malformedEntry('it is not a tree');
    }
    for (let at = 0; at < level.length; at += nodesBatchCountMax) {
      const nodes = level.slice(at, at + nodesBatchCountMax);
      const [children, files]: [Digest[], FileItem[]] = [[], []];
      for (const bytes of await read(nodes)) {
        if (bytes === undefined) throw evictedEntry();
        const node = decodeNode(bytes);
        if (node.kind === 'branch') children.push(...node.parts.map((part) => part.node));
        else files.push(...node.items.filter((item) => item.kind === 'file'));
      }
      count += children.length + files.length;
      if (count > entryBlobsCountMax) {
        throw new CairnError('too_large', `a cache entry may have at most ${entryBlobsCountMax} chunks`);
      }
      yield { nodes, files };
      yield* below(children, depth + 1);
    }
  }
  return below([root], 0);
}

/** Throws like `entryBlobs`. */
export async function readEntryChunks(read: ReadNodes, root: Digest): Promise<EntryChunks> {
  const chunks: EntryChunks = { data: [], index: [] };
  for await (const { files } of entryBlobs(read, root)) {
    for (const { path, digest } of files) {
      const stream = path.startsWith('data/') ? 'data' : 'index';
      if (path !== pathOf(stream, chunks[stream].length) || digest.size === 0 || digest.size > entryChunkSizes.max) {
        throw malformedEntry(`${JSON.stringify(path)} is not its next chunk`);
      }
      chunks[stream].push(digest);
    }
  }
  return chunks;
}
