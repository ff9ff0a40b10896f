import { expect, it } from 'vitest';
import { SlicePieces } from '../../../src/api/flow/slice-pieces.js';
import { withBuffers } from '../../../src/base/node/buffer-scope.js';
import type { BlobHandle } from '../../../src/base/store/blob-store.js';
import { freshBlob } from '../../conformance/wire-blobs.js';
import { streamMemory } from '../../support/servers/stream-memory.js';
import { memoryOutboards } from '../../support/stores/memory-outboards.js';

const { bytes, digest } = freshBlob(8 * 1024 * 1024);
const handle: BlobHandle = {
  digest,
  localPath: undefined,
  read: async ({ start, end }) => bytes.subarray(start, end),
  close: async () => {},
};

it('leaves the last piece intact after an abort, when a socket may still be sending it', async () => {
  const outboards = memoryOutboards({ open: async () => handle });
  const controller = new AbortController();
  await withBuffers(async (buffers) => {
    const deps = { outboards, buffers, ...streamMemory() };
    const pieces = await SlicePieces.open(handle, { start: 0, end: digest.size }, controller.signal, deps);
    // The first pieces grow, and the later ones share a buffer.
    for (let count = 0; count < 6; count++) await pieces.next();
    const last = (await pieces.next())!;
    const sent = Buffer.from(last);
    controller.abort();
    const after = await pieces.next();
    await pieces.close();
    expect(sent.equals(last)).toBe(true);
    expect(after).toBeUndefined();
  });
  await outboards.close();
});
