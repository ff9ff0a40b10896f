// A blob or a file version as the subject of a delta transfer. Unless the caller keeps it open, content that is
// deleted during a transfer fails the next read.

import { yieldTurn } from '../../../base/async/interruptible.js';
import { type BlobHash, formatHash, hashKey, toDigest, toHash } from '../../../base/digest.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { BufferScope } from '../../../base/node/buffer-scope.js';
import type { ByteRange } from '../../../base/range.js';
import type { BlobHandle } from '../../../base/store/blob-store.js';
import type { Manifest } from '../../../format/chunk/manifest-builder.js';
import { loadManifestNode } from '../../../format/chunk/manifest-reader.js';
import type { StoredContent as ContentMessage } from '../../../gen/cairn/v1/delta_service_pb.js';
import { readFile } from '../../../names/file/read-file.js';
import type { BlobEdits } from '../../../savings/write-edited.js';
import { ReadAhead } from '../../flow/read-ahead.js';
import { untilCanceled } from '../blobs/blob-blocks.js';
import type { BlobDeps } from '../blobs/blob-deps.js';
import { openRange } from '../blobs/download.js';

export interface ContentDeps extends Pick<BlobDeps, 'store' | 'budget' | 'clock'> {
  /** Undefined on a tier. */
  readonly edits?: BlobEdits | undefined;
}

export interface StoredContent {
  /** Equal keys imply equal bytes. */
  readonly key: string;
  readonly size: number;
  /** Undefined for a file. */
  readonly blob?: BlobHash | undefined;
  /** Undefined for a blob that is stored whole. */
  readonly manifest?: Manifest | undefined;
  /**
   * Yields the ranges, which must be within the content. Releases its resources as soon as the call is canceled. With
   * `recycles`, each piece is valid only until the next is requested.
   */
  read(ranges: readonly ByteRange[], options?: { readonly recycles?: true }): AsyncGenerator<Uint8Array>;
  /** Only for a whole blob: keeps it readable while `work` runs. */
  readonly whileOpen?: (<T>(work: () => Promise<T>) => Promise<T>) | undefined;
}

type Source = Omit<StoredContent, 'key'>;

/** Throws `not_found` if there is no such blob or manifest, and `invalid_argument` for a malformed message. */
export async function findContent(
  deps: ContentDeps,
  message: ContentMessage | undefined,
  signal: AbortSignal,
): Promise<StoredContent> {
  const kind = message?.kind;
  if (kind?.case === undefined) throw new CairnError('invalid_argument', 'expected a blob or a manifest');
  const hash = toHash(kind.value);
  const source = await (kind.case === 'blob' ? findBlob : findFile)(deps, hash, signal);
  if (source === undefined) throw new CairnError('not_found', `there is no ${kind.case} ${formatHash(hash)}`);
  return {
    key: `${kind.case} ${hashKey(hash)}`,
    size: source.size,
    blob: kind.case === 'blob' ? hash : undefined,
    manifest: source.manifest,
    whileOpen: source.whileOpen,
    async *read(ranges, options) {
      for await (const piece of source.read(ranges, options)) {
        yield piece;
        // A store that serves from memory would otherwise never let other calls run.
        await yieldTurn(signal);
      }
    },
  };
}

/** Also finds a chunked blob that is damaged, since its other chunks are still of use. */
async function findBlob(deps: ContentDeps, hash: BlobHash, signal: AbortSignal): Promise<Source | undefined> {
  const [found] = await deps.store.stat([hash]);
  const isSmall = found !== undefined && found.size < protocolLimits.editedBlobBytesMin / 2;
  // Blobs stay readable during an outage of the metadata.
  const manifest = isSmall ? undefined : await deps.edits?.manifestOf(hash).catch(() => undefined);
  if (manifest === undefined) return found && blobSource(deps, hash, found.size, signal);
  // This also counts as a use of the blob.
  const handle = await deps.store.open(hash, { range: { start: 0, end: 0 } }).catch((error: unknown) => {
    // A blob with other content has no chunks of use, and must not fail an upload that names it as its base.
    if (errorCode(error) !== 'corrupt') throw error;
    return undefined;
  });
  await handle?.close();
  return handle && chunksSource(deps, manifest, signal);
}

function blobSource({ store, budget, clock }: ContentDeps, hash: BlobHash, size: number, signal: AbortSignal): Source {
  const open = async () => (await openRange(store, { digest: toDigest(hash, size) })).handle;
  let shared: { readonly opening: Promise<BlobHandle>; usersCount: number } | undefined;
  const use = async () => {
    shared ??= { opening: open(), usersCount: 0 };
    const own = shared;
    own.usersCount++;
    const handle = await own.opening;
    let isReleased = false;
    const release = async () => {
      if (isReleased) return;
      isReleased = true;
      if (--own.usersCount > 0) return;
      shared = undefined;
      await handle.close();
    };
    return { handle, release };
  };
  return {
    size,
    whileOpen: (work) => use().then(({ release }) => work().finally(release)),
    async *read(ranges, { recycles } = {}) {
      const { handle, release } = await use();
      const buffers = recycles && new BufferScope();
      const blocks = new ReadAhead(handle, ranges, signal, { budget, clock, buffers });
      const close = () => blocks.settle().then(release);
      try {
        yield* untilCanceled({ next: () => blocks.next(), close }, signal);
      } finally {
        buffers?.end(true);
      }
    },
  };
}

async function findFile(deps: ContentDeps, root: BlobHash, signal: AbortSignal): Promise<Source | undefined> {
  if ((await deps.store.stat([root]))[0] === undefined) return undefined;
  const { bytes, chunkCount } = await loadManifestNode(deps.store, root).catch((cause: unknown) => {
    if (!(cause instanceof CairnError) || cause.code !== 'corrupt') throw cause;
    throw new CairnError('not_found', `${formatHash(root)} is not a file manifest`, { cause });
  });
  return chunksSource(deps, { root, bytes, chunkCount }, signal);
}

function chunksSource({ store, budget, clock }: ContentDeps, manifest: Manifest, signal: AbortSignal): Source {
  async function* read(
    ranges: readonly ByteRange[],
    recycles: true | undefined,
  ): AsyncGenerator<Uint8Array, undefined> {
    for (const range of ranges) yield* readFile({ store, budget, clock, manifest, range, signal, recycles });
  }
  return {
    size: manifest.bytes,
    manifest,
    read(ranges, { recycles } = {}) {
      const pieces = read(ranges, recycles);
      const next = async () => (await pieces.next()).value;
      return untilCanceled({ next, close: async () => void (await pieces.return(undefined)) }, signal);
    },
  };
}

/** Appends a range, or extends the last one if they touch, so that no block is read twice. */
export function appendRange(ranges: ByteRange[], range: ByteRange): void {
  const last = ranges.at(-1);
  if (last?.end === range.start) ranges[ranges.length - 1] = { start: last.start, end: range.end };
  else ranges.push(range);
}
