import { expect, it } from 'vitest';
import { hashKey, toDigest, toHash } from '../../../src/base/digest.js';
import { gcLimits } from '../../../src/base/limits/gc.js';
import { encodeCacheKey } from '../../../src/names/cache-key/cache-key.js';
import { KeyScan } from '../../../src/names/cache-key/key-scan.js';
import { advanceRemovalTime } from '../../../src/names/cache-key/removal-time.js';
import { deletedKeyMilliseconds, StaleKeyRecords } from '../../../src/names/cache-key/stale-key-records.js';
import { encodeTarget } from '../../../src/names/cache-key/target.js';
import { seededRandom } from '../../support/simulation/random.js';
import { MemoryKeyRecords } from '../../support/stores/memory-key-records.js';
import { trusted } from '../../support/stores/trusted.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { tasksOn } from '../../support/time/tasks.js';

const random = seededRandom(1);
const randomHash = () => toHash(random.bytes(32));

it('scans all key records after a start, and keeps tombstones for a while', async () => {
  const [name, forgotten, future] = [randomHash(), randomHash(), randomHash()];
  const words = new Map(
    [name, forgotten, future].map((key, at) => [hashKey(key), ['name', 'forgotten', 'future'][at]]),
  );
  const blob = toDigest(randomHash(), 1);
  const clock = new ManualClock();
  const deletion = { blob: undefined, namespace: 'a', key: 'b', details: {}, writtenAt: clock.now() };
  const keyRecords = new MemoryKeyRecords();
  await keyRecords.write([
    { key: name, bytes: encodeTarget(blob) },
    { key: forgotten, bytes: encodeCacheKey(deletion) },
    { key: future, bytes: encodeCacheKey({ ...deletion, blob, writtenAt: clock.now() + 1e8 }) },
  ]);
  // This tombstone is never dropped.
  await advanceRemovalTime(keyRecords, clock);
  const rounds: string[] = [];
  const tasks = tasksOn(clock, (error) => rounds.push(String(error)));
  const scan = new KeyScan({ name: 'scan', clock, tasks, list: (after, limit) => keyRecords.list(after, limit) });
  let deletedCount = 0;
  const stale = new StaleKeyRecords({
    scan,
    keyRecords,
    clock,
    deletedCount: () => deletedCount,
    async dropStale(found) {
      rounds.push(found.map(({ key }) => words.get(hashKey(key))).join());
    },
  });
  stale.start(trusted);
  clock.advance(gcLimits.staleKeyRecordsPauseMilliseconds);
  await expect.poll(() => rounds).toEqual(['name']);
  deletedCount += 2;
  clock.advance(deletedKeyMilliseconds);
  await expect.poll(() => rounds).toHaveLength(2);
  expect(rounds[1]!.split(',').sort()).toEqual(['forgotten', 'future', 'name']);
  await scan.close();
});
