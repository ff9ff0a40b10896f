// A value that is stored, but has no key yet, keeps a full cache from making space only for that moment.

import { expect, it, vi } from 'vitest';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { passingValue } from '../../../src/store/gc/retaining-store.js';
import { withCache } from '../../support/build-caches/small-cache.js';
import { seededRandom } from '../../support/simulation/random.js';

const bytesMax = 1_000_000;

it.each([true, false])('lets a write wait for a value on its way to its key (breaks leases: %s)', (breaksLeases) =>
  withCache({ bytesMax, breaksLeases }, async ({ store, leases, evictor, pass }) => {
    // Every blob starts with the lease of the previous process.
    pass(leases.seconds + 1);
    const [first, second] = [1, 2].map((seed) => seededRandom(seed).bytes(0.6 * bytesMax));
    const { hash } = digestBlob(first!);
    const release = store.hold(passingValue(hash));
    await store.write(first!, { isValue: true });
    // A worker withdraws this lease only when the main thread has responded.
    leases.grantToWrite(hash);
    const waiting = vi.spyOn(store, 'untilValuePassed');
    const writing = store.write(second!, { isValue: true });
    await Promise.race([writing, vi.waitUntil(() => waiting.mock.calls.length > 0, 60_000)]);
    expect(await store.stat([hash])).toMatchObject([{ size: first!.length }]);
    leases.withdrawFromWrite(hash);
    release();
    await writing;
    expect([await store.stat([hash]), evictor.trouble]).toEqual([[undefined], undefined]);
  }),
);
