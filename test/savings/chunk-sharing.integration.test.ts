import { expect, it, vi } from 'vitest';
import { defaultChunking } from '../../src/format/chunk/chunking.js';
import { ChunkClaims } from '../../src/savings/chunk-claims.js';
import { ChunkSharing } from '../../src/savings/chunk-sharing.js';
import { bucketSavings } from '../../src/server/backend/bucket-backend.js';
import { noPause, thirdsOf } from '../support/bucket/bucket-chunks.js';
import { withTurningNodes } from '../support/bucket/bucket-nodes.js';
import { seededRandom } from '../support/simulation/random.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import { withoutDeletions } from '../support/stores/without-deletions.js';

it.each([
  { session: 'lasts', code: 'corrupt' },
  { session: 'expires', code: 'unavailable' },
])('fails with $code, and keeps the blob, if its chunks vanish while the session $session', ({ session, code }) =>
  withTurningNodes(async (nodes) => {
    const blobs = await nodes.start();
    const { hash, size } = (await blobs.write(seededRandom(1).bytes(4000))).digest;
    const retention = withoutDeletions(nodes.kv);
    const backend = bucketSavings(blobs);
    // The chunks go to another store, so the bucket lacks them as if they had been collected.
    const store = Object.assign(new MemoryStore(), { hold: retention.hold, release: retention.release });
    const claims = new ChunkClaims({ backend, blobs, kv: nodes.kv, retention });
    const sharing = new ChunkSharing({ backend, store, claims, chunking: defaultChunking, onUnused() {} });
    if (session === 'expires') vi.spyOn(backend.store, 'writer', 'get').mockReturnValueOnce('an earlier session');
    await expect(sharing.convert(hash, thirdsOf(size), noPause)).rejects.toMatchObject({ code });
    expect(backend.store.findStored(hash)).toMatchObject({ encoding: undefined, isDamaged: false });
  }),
);
