// GC roots of streams: the pieces of live streams, and the merged blobs of settled ones.

import type { RootKind } from '../../store/gc/root.js';
import { decodePiece, decodeStream, streamKeys } from './stream-rows.js';

const streamsPrefix = Buffer.from(streamKeys.streams()).toString();
const piecesPrefix = Buffer.from(streamKeys.allPieces()).toString();

/** Dropping this many trailing hex digits from a piece's key groups the pieces by 16 MiB of the stream. */
const groupDigits = 6;

export function streamRoots(): RootKind[] {
  const streams: RootKind = {
    prefix: streamsPrefix,
    groupOf: (key) => key,
    holder({ value }) {
      const { key, id } = decodeStream(value);
      return { kind: 'stream', id, name: async () => key };
    },
    root({ value }) {
      const { key, over, blob } = decodeStream(value);
      return {
        async mark(marks) {
          if (blob !== undefined) marks.add(blob, over?.size);
          return true;
        },
        label: async () => ({ kind: 'stream', name: key }),
      };
    },
  };
  const pieces: RootKind = {
    prefix: piecesPrefix,
    groupOf: (key) => key.slice(0, -groupDigits),
    root({ key, value }) {
      const { blob, blobStart, start } = decodePiece(key, value);
      return {
        async mark(marks) {
          // Only the first piece of a blob has to mark it.
          if (blobStart === start) marks.add(blob);
          return true;
        },
        label: async () => ({ kind: 'live_stream' }),
      };
    },
  };
  return [streams, pieces];
}
