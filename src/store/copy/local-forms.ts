// Reads the stored forms of a store that this process has open. Nothing here counts as a use of a blob.

import { concurrently } from '../../base/async/concurrently.js';
import { callLimits } from '../../base/limits/call.js';
import type { BufferScope } from '../../base/node/buffer-scope.js';
import type { BlobStore } from '../../base/store/blob-store.js';
import { splitFrames } from '../../lib/zstd/frame-format.js';
import type { EncodableStore } from '../cas/encoding/encodable-store.js';
import { lossIn } from './copy-source.js';
import { type BlobPiece, type PieceFrames, pieceEnd, type StoredForms } from './stored-forms.js';

export type FormRecords = Pick<EncodableStore, 'findStored' | 'manifestOf' | 'openStored'>;

export function localForms(store: Pick<BlobStore, 'stat'>, records: FormRecords): StoredForms {
  return {
    async describe(digests) {
      // Makes a bucket load the rows, and catch up with other servers.
      await store.stat(digests.map(({ hash }) => hash));
      return concurrently(digests, callLimits.batchConcurrencyMax, undefined, async ({ hash }) => {
        const blob = records.findStored(hash);
        if (blob === undefined) return undefined;
        // An unreadable record is reported when the blob is read.
        const manifest =
          blob.encoding === 'chunked'
            ? await records.manifestOf(hash).catch((error: unknown) => void lossIn(error))
            : undefined;
        const form = { isCompressed: blob.encoding === 'compressed', isChunk: blob.isChunk, manifest };
        return manifest !== undefined && blob.isDamaged ? { ...form, isSuspect: true } : form;
      });
    },
    readFrames: (pieces, buffers) =>
      concurrently(pieces, callLimits.batchConcurrencyMax, undefined, (piece) =>
        readPiece(records, piece, buffers).catch(lossIn),
      ),
  };
}

async function readPiece(records: FormRecords, piece: BlobPiece, buffers?: BufferScope): Promise<PieceFrames> {
  const { hash, size } = piece.digest;
  const handle = await records.openStored(hash);
  try {
    if (handle?.digest.size !== size || records.findStored(hash)?.encoding !== 'compressed') return undefined;
    const range = { start: piece.start, end: pieceEnd(piece) };
    const frames = await handle.readCompressed?.(range, buffers?.take(range.end - range.start));
    return frames && Array.from(splitFrames(frames), ({ bytes }) => bytes);
  } finally {
    await handle?.close();
  }
}
