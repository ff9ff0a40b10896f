// Reads a file or a range of it by its manifest digest, verifying everything: manifest nodes and whole chunks by their
// hashes, partial chunks by slices.

import { type BlobHash, type Digest, formatHash, hashesEqual } from '../../base/digest.js';
import { CairnError, rethrowAsLost } from '../../base/errors.js';
import type { HeldContent } from '../../base/held-content.js';
import { clientLimits } from '../../base/limits/client.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { type ByteRange, resolveRange } from '../../base/range.js';
import type { BlobHandle } from '../../base/store/blob-store.js';
import { decodeManifestNode, type ManifestNode } from '../../format/chunk/manifest-node.js';
import { ManifestReader, type PlacedChunk } from '../../format/chunk/manifest-reader.js';
import type { RangeOptions, ReadOptions } from '../transport/read-options.js';
import type { ReadHold } from './read-hold.js';

/** Chunks of a file that are read ahead of the one being consumed. */
const fileReadsAheadCount = 1;

interface Reads {
  readHold(content: HeldContent): ReadHold;
  digestOf(hash: BlobHash, options: Pick<ReadOptions, 'signal'>): Promise<Digest>;
  get(digest: Digest, options: ReadOptions): AsyncGenerator<Uint8Array>;
  readBatch(digests: readonly Digest[], options: Pick<ReadOptions, 'signal'>): Promise<(Uint8Array | undefined)[]>;
}

/** Throws `invalid_argument` if the blob is not a manifest, `corrupt` if a chunk is lost, and otherwise fails like `get`. */
export async function* manifestFile(
  client: Reads,
  manifest: BlobHash,
  { start = 0, length, signal }: RangeOptions,
): AsyncGenerator<Uint8Array> {
  const { bytes, reader } = await openManifest(client, manifest, signal);
  const range = resolveRange(bytes, start, length);
  const chunks = reader.chunksIn(range);
  try {
    const hold = client.readHold({ kind: 'manifest', hash: manifest });
    yield* hold.during(inOrder(readsOf(client, chunks, range, signal)), range.end - range.start);
  } catch (error) {
    rethrowAsLost(error, `the file ${formatHash(manifest)}`);
  }
}

/** Throws like `manifestFile`. */
export async function openManifest(client: Reads, manifest: BlobHash, signal: AbortSignal | undefined) {
  const root = await openNode(client, manifest, signal);
  const { bytes, chunkCount } = await rootNode(root);
  const nodes = {
    open: async (hash: BlobHash) => (hashesEqual(hash, manifest) ? root : openNode(client, hash, signal)),
  };
  return { bytes, reader: new ManifestReader(nodes, { root: manifest, bytes, chunkCount }) };
}

/** Plans the reads: one batch per run of whole chunks, and one read for each partial or oversized chunk. */
async function* readsOf(
  client: Reads,
  chunks: AsyncIterable<PlacedChunk>,
  range: ByteRange,
  signal: AbortSignal | undefined,
): AsyncGenerator<AsyncGenerator<Uint8Array>> {
  let whole: Digest[] = [];
  let wholeBytes = 0;
  for await (const { digest, offset } of chunks) {
    const start = Math.max(0, range.start - offset);
    const length = Math.min(digest.size, range.end - offset) - start;
    const isBatched = length === digest.size && length <= clientLimits.batchReadBytesMax;
    const fits =
      whole.length < protocolLimits.batchItemsCountMax && wholeBytes + length <= clientLimits.batchReadBytesMax;
    if (whole.length > 0 && !(isBatched && fits)) {
      yield readWhole(client, whole, signal);
      whole = [];
      wholeBytes = 0;
    }
    if (isBatched) {
      whole.push(digest);
      wholeBytes += length;
    } else yield client.get(digest, { start, length, verify: length < digest.size, signal });
  }
  if (whole.length > 0) yield readWhole(client, whole, signal);
}

async function* readWhole(
  client: Reads,
  digests: readonly Digest[],
  signal: AbortSignal | undefined,
): AsyncGenerator<Uint8Array> {
  for (const [index, bytes] of (await client.readBatch(digests, { signal })).entries()) {
    if (bytes === undefined) throw new CairnError('not_found', `blob ${formatHash(digests[index]!.hash)} not found`);
    yield bytes;
  }
}

/** Opens a manifest node. Its content is fetched at most once. */
async function openNode(client: Reads, hash: BlobHash, signal: AbortSignal | undefined): Promise<BlobHandle> {
  const digest = await client.digestOf(hash, { signal });
  let bytes: Promise<Uint8Array> | undefined;
  return {
    digest,
    localPath: undefined,
    read() {
      bytes ??= readWhole(client, [digest], signal)
        .next()
        .then(({ value }) => value as Uint8Array);
      return bytes;
    },
    close: async () => {},
  };
}

async function rootNode({ digest, read }: BlobHandle): Promise<ManifestNode> {
  const notOne = () => new CairnError('invalid_argument', `${formatHash(digest.hash)} is not a file manifest`);
  if (digest.size > protocolLimits.manifestNodeBytesMax) throw notOne();
  const bytes = await read({ start: 0, end: digest.size });
  try {
    return decodeManifestNode(bytes);
  } catch {
    throw notOne();
  }
}

/** Concatenates the sources, prefetching the first piece of up to `fileReadsAheadCount` later ones. */
async function* inOrder(sources: AsyncIterable<AsyncGenerator<Uint8Array>>): AsyncGenerator<Uint8Array> {
  const begun: Begun[] = [];
  try {
    for await (const source of sources) {
      const first = source.next();
      // The error is rethrown when the consumer reaches this source.
      first.catch(() => {});
      begun.push({ first, source });
      if (begun.length > fileReadsAheadCount) yield* piecesOf(begun.shift()!);
    }
    while (begun.length > 0) yield* piecesOf(begun.shift()!);
  } finally {
    await Promise.allSettled(begun.map(({ source }) => source.return(undefined)));
  }
}

interface Begun {
  readonly first: Promise<IteratorResult<Uint8Array>>;
  readonly source: AsyncGenerator<Uint8Array>;
}

async function* piecesOf({ first, source }: Begun): AsyncGenerator<Uint8Array> {
  try {
    const { value, done } = await first;
    if (done) return;
    yield value;
    yield* source;
  } finally {
    await source.return(undefined);
  }
}
