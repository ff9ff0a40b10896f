import { expect, it } from 'vitest';
import { type AccessKeys, RenewedKeys } from '../../../../src/lib/object-store/s3/access-keys.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

const minute = 60_000;

function open() {
  const clock = new ManualClock();
  const searches: ((outcome: AccessKeys | Error) => void)[] = [];
  const keys = new RenewedKeys(
    () =>
      new Promise((resolve, reject) => {
        searches.push((outcome) => (outcome instanceof Error ? reject(outcome) : resolve(outcome)));
      }),
    clock,
  );
  const made = (accessKeyId: string): AccessKeys => ({
    accessKeyId,
    secretAccessKey: 's',
    expiresAt: clock.now() + 60 * minute,
  });
  return { clock, keys, searches, made };
}

it('renews credentials in the background before they expire', async () => {
  const { clock, keys, searches, made } = open();
  const callers = [keys.current(), keys.current()];
  searches[0]!(made('a'));
  expect((await Promise.all(callers)).map(({ accessKeyId }) => accessKeyId)).toEqual(['a', 'a']);
  clock.advance(50 * minute);
  await keys.current();
  expect(searches.length).toBe(1);
  clock.advance(6 * minute);
  expect((await keys.current()).accessKeyId).toBe('a');
  searches[1]!(new Error('not now'));
  await expect.poll(async () => (await keys.current()).accessKeyId).toBe('a');
  expect(searches.length).toBe(2);
  clock.advance(minute);
  expect((await keys.current()).accessKeyId).toBe('a');
  searches[2]!(made('b'));
  await expect.poll(async () => (await keys.current()).accessKeyId).toBe('b');
});

it('waits for new credentials once the old ones have expired', async () => {
  const { clock, keys, searches, made } = open();
  const first = keys.current();
  searches[0]!(made('a'));
  await first;
  clock.advance(61 * minute);
  const next = keys.current();
  searches[1]!(made('b'));
  expect((await next).accessKeyId).toBe('b');
});

it('limits the rate of reloads, and keeps the old credentials if one fails', async () => {
  const { clock, keys, searches, made } = open();
  const first = keys.current();
  searches[0]!(made('a'));
  const refused = await first;
  const failing = keys.replace(refused);
  searches[1]!(new Error('not now'));
  expect(await failing).toBe(false);
  const early = keys.replace(refused);
  expect(searches.length).toBe(2);
  expect(await early).toBe(false);
  clock.advance(minute);
  const callers = [keys.replace(refused), keys.replace(refused)];
  searches[2]!({ ...refused, secretAccessKey: 'new' });
  expect(await Promise.all(callers)).toEqual([true, true]);
});

it('does not repeat a lookup for each request if it returns expired credentials', async () => {
  const { keys, searches, made } = open();
  const first = keys.current();
  searches[0]!({ ...made('a'), expiresAt: 1 });
  await first;
  const next = keys.current();
  expect(searches.length).toBe(1);
  await next;
});
