// What streams need: the pieces of those that are live, and the blobs of those that are over.

import type { RootKind } from '../../store/gc/root.js';
import { decodePiece, decodeStream, streamKeys } from './stream-rows.js';

const streamsPrefix = Buffer.from(streamKeys.streams()).toString();
const piecesPrefix = Buffer.from(streamKeys.allPieces()).toString();

/** The last hex digits of a piece's key that differ within a group: it has the pieces of 16 MiB. */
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
        describe: async () => `the stream ${JSON.stringify(key)}`,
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
          // Pieces behind the first of a blob need not name it again.
          if (blobStart === start) marks.add(blob);
          return true;
        },
        describe: async () => 'a live stream',
      };
    },
  };
  return [streams, pieces];
}
