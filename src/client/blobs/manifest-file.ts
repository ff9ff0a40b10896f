// A file, or a range of it, by the digest of its manifest. Everything is proven from there down: the manifest's nodes and whole
// chunks by their hashes, parts of chunks by slices.

import type { BlobHandle } from '../../base/blob-store.js';
import { type BlobHash, type Digest, formatHash, hashesEqual } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { type ByteRange, resolveRange } from '../../base/range.js';
import { decodeManifestNode, type ManifestNode } from '../../format/chunk/manifest-node.js';
import { ManifestReader, type PlacedChunk } from '../../format/chunk/manifest-reader.js';
import type { RangeOptions, ReadOptions } from '../transport/read-options.js';

/** The part of a client that reads blobs. */
interface Reads {
  digestOf(hash: BlobHash, options: Pick<ReadOptions, 'signal'>): Promise<Digest>;
  get(digest: Digest, options: ReadOptions): AsyncGenerator<Uint8Array>;
  readBatch(digests: readonly Digest[], options: Pick<ReadOptions, 'signal'>): Promise<(Uint8Array | undefined)[]>;
}

/** Throws `invalid_argument` if the blob is no manifest, and otherwise fails as `get` does. */
export async function* manifestFile(
  client: Reads,
  manifest: BlobHash,
  { start = 0, length, signal }: RangeOptions,
): AsyncGenerator<Uint8Array> {
  const root = await openNode(client, manifest, signal);
  const { bytes, chunkCount } = await rootNode(root);
  const range = resolveRange(bytes, start, length);
  const nodes = {
    open: async (hash: BlobHash) => (hashesEqual(hash, manifest) ? root : openNode(client, hash, signal)),
  };
  const chunks = new ManifestReader(nodes, { root: manifest, bytes, chunkCount }).chunksIn(range);
  yield* inOrder(readsOf(client, chunks, range, signal));
}

/** One read for many whole chunks, and one for each part of a chunk. */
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
    const isBatched = length === digest.size && length <= limits.batchReadBytesMax;
    const fits = whole.length < limits.batchItemsCountMax && wholeBytes + length <= limits.batchReadBytesMax;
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
    if (bytes === undefined) throw new CairnError('not_found', `there is no blob ${formatHash(digests[index]!.hash)}`);
    yield bytes;
  }
}

/** A node's blob, which is read once. */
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
  const notOne = () => new CairnError('invalid_argument', `${formatHash(digest.hash)} is no manifest of a file`);
  if (digest.size > limits.manifestNodeBytesMax) throw notOne();
  const bytes = await read({ start: 0, end: digest.size });
  try {
    return decodeManifestNode(bytes);
  } catch {
    throw notOne();
  }
}

/** The pieces of all sources, one source after the other. The next source is asked for its first piece meanwhile. */
async function* inOrder(sources: AsyncIterable<AsyncGenerator<Uint8Array>>): AsyncGenerator<Uint8Array> {
  const begun: Begun[] = [];
  try {
    for await (const source of sources) {
      const first = source.next();
      // It is thrown when its turn comes.
      first.catch(() => {});
      begun.push({ first, source });
      if (begun.length > limits.fileReadsAheadCount) yield* piecesOf(begun.shift()!);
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
