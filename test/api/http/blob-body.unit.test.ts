import { expect, it } from 'vitest';
import { blobBody } from '../../../src/api/http/blob-body.js';
import type { Exchange } from '../../../src/api/http/exchange.js';
import type { BodyPieces } from '../../../src/api/http/response.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import { freshBlob } from '../../conformance/wire-blobs.js';
import { streamMemory } from '../../support/stream-memory.js';

it('does not reuse the buffers of a multipart response', async () => {
  const { digest, bytes } = freshBlob(6 * storeLimits.blockBytes);
  const ranges = [1, 2, 3, 4, 5].map((block) => ({
    start: block * storeLimits.blockBytes - 5,
    end: block * storeLimits.blockBytes + 5,
  }));
  const handle = {
    digest,
    localPath: undefined,
    read: async ({ start, end }: { start: number; end: number }, scratch?: Uint8Array) => {
      const piece = bytes.subarray(start, end);
      scratch?.set(piece);
      return scratch?.subarray(0, piece.length) ?? piece;
    },
    close: async () => {},
  };
  const exchange = { aborted: false, memory: streamMemory() } as unknown as Exchange;
  const body = (await blobBody(exchange, handle, ranges)) as BodyPieces;
  const pieces: Uint8Array[] = [];
  for (let piece = await body.next(); piece !== undefined; piece = await body.next()) pieces.push(piece);
  await body.close();
  expect(pieces.map((piece) => Buffer.from(piece))).toEqual(
    ranges.map(({ start, end }) => Buffer.from(bytes.subarray(start, end))),
  );
});
