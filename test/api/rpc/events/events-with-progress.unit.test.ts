import { create } from '@bufbuild/protobuf';
import { expect, it, onTestFinished } from 'vitest';
import { positionAfter } from '../../../../src/api/rpc/events/event-position.js';
import { sendEvent, sendMark, streamEvent } from '../../../../src/api/rpc/events/event-source.js';
import { eventMarkMilliseconds, eventsWithProgress } from '../../../../src/api/rpc/events/events-with-progress.js';
import { errorCode } from '../../../../src/base/errors.js';
import { type Event, EventSchema } from '../../../../src/gen/cairn/v1/event_service_pb.js';
import { openMemoryKv } from '../../../support/servers/retained.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

it('reports progress, so that a client can resume after a long quiet period', async () => {
  const [kv, clock] = [await openMemoryKv(), new ManualClock()];
  const deps = { kv, clock, random: seededRandom(1), nodes: { find: () => undefined }, readable: () => undefined };
  const never = new AbortController().signal;
  const watch = async (afterEventId: string) =>
    eventsWithProgress(deps, await positionAfter(deps, { afterEventId, resumeTag: '' }), never);
  const silent = await watch('');
  const places = [(await silent.next()).value];
  for (let minutes = 0; minutes < 2; minutes++) {
    const next = silent.next();
    await expect.poll(() => clock.waiting).toBe(1);
    clock.advance(eventMarkMilliseconds.most);
    places.push((await next).value);
  }
  await silent.return(undefined);
  expect(clock.waiting).toBe(0);
  expect(places).toMatchObject(['2', '2.0', '3.0'].map((afterEventId) => ({ afterEventId })));

  const missesNothing = await watch('2');
  for (const afterEventId of ['2', '2.0']) expect((await missesNothing.next()).value).toMatchObject({ afterEventId });
  await missesNothing.return(undefined);
  await kv.compact(2);
  expect(await watch('2').catch(errorCode)).toBe('out_of_range');
  await sendEvent(deps, create(EventSchema, { payload: { case: 'placement', value: {} } }));
  const again = await watch('3.0');
  expect((await again.next()).value).toMatchObject({ afterEventId: '3.0' });
  expect((await again.next()).value).toMatchObject({ event: { eventId: '4.0' } });
  await again.return(undefined);
  await kv.close();
});

it('ends when its caller gains a namespace, and cannot be resumed with its tag', async () => {
  const kv = await openMemoryKv();
  let within = ['web'];
  const nodes = { find: () => undefined };
  const deps = { kv, clock: new ManualClock(), random: seededRandom(1), nodes, readable: () => within };
  const position = await positionAfter(deps, { afterEventId: '', resumeTag: '' });
  const watch = eventsWithProgress(deps, position, new AbortController().signal);
  const progress = (await watch.next()).value;
  expect(await positionAfter(deps, progress)).toEqual(position);

  within = ['app', 'web'];
  await sendMark(deps);
  expect(await watch.next().catch(errorCode)).toBe('unavailable');
  expect(await positionAfter(deps, progress).catch(errorCode)).toBe('out_of_range');
  expect(await positionAfter(deps, { ...progress, resumeTag: '' })).toMatchObject({ within });
  await kv.close();
});

it.each([
  { name: 'the same event', change: 'lost', want: 'resumed' },
  { name: 'another event', change: 'other', want: 'out_of_range' },
  { name: 'no event', change: undefined, want: 'out_of_range' },
])('resumes only if the history has the last event, where it has $name', async ({ change, want }) => {
  const never = new AbortController().signal;
  async function history(streamKey: string | undefined) {
    const kv = await openMemoryKv();
    onTestFinished(() => kv.close());
    const nodes = { find: () => undefined };
    const deps = { kv, clock: new ManualClock(), random: seededRandom(1), nodes, readable: () => undefined };
    const unwatched = { kind: 'put', key: Buffer.from('bucket/session'), value: Buffer.alloc(0) } as const;
    await kv.txn({ success: [streamKey === undefined ? unwatched : streamEvent('started', streamKey, 1)] });
    await kv.txn({ success: [streamEvent('started', 'resumed', 2)] });
    return async (position: { afterEventId: string; resumeTag: string }): Promise<Event> => {
      for await (const item of eventsWithProgress(deps, await positionAfter(deps, position), never))
        if ('event' in item) return item.event;
      throw new Error('the watch has ended');
    };
  }
  const [original, restored] = [await history('lost'), await history(change)];
  const { eventId, resumeTag } = await original({ afterEventId: '0.0', resumeTag: '' });
  const keyOf = ({ payload }: Event) => payload.case === 'stream' && payload.value.streamKey;
  expect(await restored({ afterEventId: eventId, resumeTag }).then(keyOf, errorCode)).toBe(want);
});
