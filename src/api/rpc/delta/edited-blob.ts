// Lets the delta of a blob share the chunks of its base.

import type { Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { protocolLimits } from '../../../base/limits/protocol.js';
import { savingsLimits } from '../../../base/limits/savings.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { ByteRange } from '../../../base/range.js';
import type { BlobSource, BlobStore, ChunksWriter, WriteOptions, WriteResult } from '../../../base/store/blob-store.js';
import { ForwardingStore } from '../../../base/store/forwarding-store.js';
import { formatBytes } from '../../../base/text/quantities.js';
import { blobAverageBytes, type Chunking } from '../../../format/chunk/chunking.js';
import { PieceReader } from '../../../format/delta/piece-reader.js';
import { ChunkPiece } from '../../../savings/stored-piece.js';
import { type BlobEdit, writeEdited } from '../../../savings/write-edited.js';
import { publicMessage } from '../../common/error-map.js';
import type { BlobDeps } from '../blobs/blob-deps.js';
import { reusableChunks } from './stored-chunks.js';
import type { ContentDeps, StoredContent } from './stored-content.js';

interface EditDeps extends ContentDeps, Pick<BlobDeps, 'outboards'> {
  readonly files: { readonly chunking: Chunking };
}

/** Returns the store through which to write the blob. `estimate` is the client's, of the shared bytes. */
export function storeForEdit(deps: EditDeps, digest: Digest, base: StoredContent, estimate: number): BlobStore {
  const sharedBytes = Math.min(estimate, digest.size);
  const wholeBase = base.manifest === undefined ? base.blob : undefined;
  // A small part of a whole base does not justify its conversion.
  const sharesMost = 2 * sharedBytes >= (wholeBase ? base.size : Math.min(base.size, digest.size));
  if (!sharesMost || sharedBytes === 0 || digest.size < protocolLimits.editedBlobBytesMin) return deps.store;
  return new EditStore(deps, { digest, wholeBase, sharedBytes });
}

class EditStore extends ForwardingStore {
  constructor(
    private readonly deps: EditDeps,
    private readonly edit: BlobEdit,
  ) {
    super(deps.store);
  }

  override async write(source: BlobSource, options: WriteOptions = {}): Promise<WriteResult> {
    if (source instanceof Uint8Array) return super.write(source, options);
    const { edits, budget, files, outboards } = this.deps;
    const { collectable, copiesMin, signal } = options;
    const { digest, wholeBase, sharedBytes } = this.edit;
    const sink = await edits?.beginBlob({ ...this.edit, collectable, copiesMin });
    if (sink === undefined) return super.write(source, options);
    const chunking: Chunking = { kind: 'fastcdc', averageBytes: blobAverageBytes(files.chunking) };
    const asChunks: ChunksWriter = {
      // The chunks of a whole base do not exist yet.
      newBytes: digest.size - (wholeBase ? 0 : sharedBytes),
      write: (pieces) => writeEdited({ sink, chunking, budget, outboards }, pieces, { expect: digest, signal }),
    };
    try {
      return await super.write(source, { ...options, asChunks });
    } catch (error) {
      // The refusal by a quota has its namespace as the subject.
      const isFull = error instanceof CairnError && error.code === 'no_space' && error.subject === undefined;
      throw isFull && wholeBase ? firstEditRefusal(digest, error) : error;
    } finally {
      await sink.close();
    }
  }
}

function firstEditRefusal({ size }: Digest, cause: CairnError): CairnError {
  const needed = formatBytes(size + storeLimits.admissionStepBytes);
  const message =
    `the first edit of this blob briefly needs ${needed} of free space, and later edits only space for their changes: ` +
    publicMessage(cause);
  return new CairnError('no_space', message, { cause, reason: 'first_edit' });
}

/**
 * Returns the reader of the steps with `reuses_chunks`. Each piece is valid until the next is requested. Only the chunks of a
 * blob are passed on as such: a client can build a file's manifest, with wrong SHA-256 values.
 */
export function chunkPieces(
  store: BlobStore,
  base: StoredContent,
  signal: AbortSignal,
): (range: ByteRange) => AsyncGenerator<Uint8Array> {
  const read = (range: ByteRange) => base.read([range], { recycles: true });
  if (base.blob === undefined || base.manifest === undefined) return read;
  const chunksIn = reusableChunks(store, base.manifest, signal);
  return async function* (range) {
    const reader = new PieceReader(read(range));
    try {
      for await (const chunks of chunksIn(range)) {
        for (const chunk of chunks) {
          const bytes = await reader.takeJoined(chunk.digest.size);
          yield bytes.length < savingsLimits.sharedChunkBytesMin ? bytes : new ChunkPiece(bytes, chunk);
        }
      }
    } finally {
      await reader.close();
    }
  };
}
