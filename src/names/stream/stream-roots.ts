// GC roots of streams: the pieces of live streams, and the merged blobs of settled ones.

import { keyText } from '../../meta/keys.js';
import type { KvStore } from '../../meta/kv.js';
import type { Root, RootKind } from '../../store/gc/root.js';
import { rootRows } from '../../store/gc/root-rows.js';
import { decodePiece, decodeStream, type StreamRow, streamKeys } from './stream-rows.js';

const streamsPrefix = Buffer.from(streamKeys.streams()).toString();
const piecesPrefix = Buffer.from(streamKeys.allPieces()).toString();

/** Dropping this many trailing hex digits from a piece's key groups the pieces by 16 MiB of the stream. */
const groupDigits = 6;

export function streamRoots(): RootKind[] {
  const streams: RootKind = {
    prefix: streamsPrefix,
    groupOf: (key) => key,
    holder({ value }) {
      const stream = decodeStream(value);
      return {
        kind: 'stream',
        id: stream.id,
        name: async () => stream.key,
        otherRoots: (kv) => (stream.blob === undefined ? allPieces(kv, stream) : undefined),
      };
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
  const allPieces = (kv: Pick<KvStore, 'range'>, { key, id }: StreamRow): Root => ({
    async mark(marks) {
      for await (const items of rootRows(kv, keyText(streamKeys.pieces(id))))
        for (const item of items) await pieces.root(item).mark(marks);
      return true;
    },
    label: async () => ({ kind: 'stream', name: key }),
  });
  return [streams, pieces];
}
