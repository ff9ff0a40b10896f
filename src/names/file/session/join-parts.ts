// Joins numbered parts into the chunks that an upload of the whole file would have. A cutter forgets all at a boundary. So once a
// boundary of the file meets one of a part, the part's chunks are those of the file, up to its last one. Only the bytes from
// there to the next such meeting are read and cut again.

import { protocolLimits } from '../../../base/limits/protocol.js';
import type { ByteRange } from '../../../base/range.js';
import type { Chunk } from '../../../format/chunk/chunk.js';
import type { Chunking } from '../../../format/chunk/chunking.js';
import { ManifestReader } from '../../../format/chunk/manifest-reader.js';
import type { ChunkWriter } from '../chunk-writer.js';
import { type ReadFileDeps, readFile } from '../read-file.js';
import type { PartRow } from '../upload-rows.js';

/** A seam takes about three chunks of the average size. */
const seamChunksCountMax = 8;

interface PartReadDeps extends Pick<ReadFileDeps, 'store' | 'budget' | 'clock'> {
  /** Throws once the server is stopping. */
  checkOpen(): void;
}

/** Reads a part, or a range of its manifest. Each piece is valid until the next is requested. */
export async function* readPart(
  { store, budget, clock, checkOpen }: PartReadDeps,
  part: PartRow,
  range: ByteRange = rangeOf(part),
): AsyncGenerator<Uint8Array> {
  for await (const piece of readFile({ store, budget, clock, manifest: part.manifest, range, recycles: true })) {
    checkOpen();
    yield piece;
  }
}

/** A generous estimate of the bytes that cutting the seams again stores. */
export function seamBytesOf(parts: readonly PartRow[], chunking: Chunking): number {
  const bytes = parts.length > 1 ? parts.reduce((sum, { size }) => sum + size, 0) : 0;
  // Fixed chunks may never meet again after a seam.
  return chunking.kind === 'fixed'
    ? bytes
    : Math.min(bytes, (parts.length - 1) * seamChunksCountMax * chunking.averageBytes);
}

/** Passes the parts to a new writer. Unless it `recuts`, it stores only what a copied range has of a chunk at its end. */
export async function joinParts(
  deps: PartReadDeps,
  writer: ChunkWriter,
  parts: readonly PartRow[],
  recuts: boolean,
): Promise<void> {
  const reused: Chunk[] = [];
  const passReused = () => (reused.length > 0 ? writer.add(reused.splice(0)) : undefined);
  let offset = 0;
  for (const part of parts) {
    const range = rangeOf(part);
    for await (const chunk of new ManifestReader(deps.store, part.manifest).chunksIn(range)) {
      deps.checkOpen();
      const end = chunk.offset + chunk.digest.size;
      const used = { start: Math.max(chunk.offset, range.start), end: Math.min(end, range.end) };
      // The end of a part is no boundary, unless it is that of the file.
      const endsAtBoundary = end < range.end || (end === range.end && (!recuts || part === parts.at(-1)));
      const isWhole = used.start === chunk.offset && endsAtBoundary;
      const reusedFrom = isWhole ? offset : undefined;
      offset += used.end - used.start;
      if (!isWhole || (recuts && reused.length === 0 && writer.cutBytes !== reusedFrom)) {
        await passReused();
        // The cutter may see a boundary only in the bytes that follow it.
        for await (const piece of readPart(deps, part, used)) {
          await writer.take(piece, reusedFrom);
          if (writer.cutBytes === reusedFrom) break;
        }
        if (writer.cutBytes !== reusedFrom) continue;
      }
      if (reused.push(chunk) === protocolLimits.manifestRowsCountMax) await passReused();
    }
  }
  await passReused();
}

function rangeOf({ skip = 0, size }: PartRow): ByteRange {
  return { start: skip, end: skip + size };
}
