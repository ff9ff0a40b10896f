import { create } from '@bufbuild/protobuf';
import { expect, it } from 'vitest';
import { positionAfter, sendEvent } from '../../../../src/api/rpc/events/event-source.js';
import { eventMarkMilliseconds, eventsWithProgress } from '../../../../src/api/rpc/events/events-with-progress.js';
import { errorCode } from '../../../../src/base/errors.js';
import { EventSchema } from '../../../../src/gen/cairn/v1/event_service_pb.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { seededRandom } from '../../../support/random.js';
import { openMemoryKv } from '../../../support/retained.js';

it('reports progress, so that a client can resume after a long quiet period', async () => {
  const [kv, clock] = [await openMemoryKv(), new ManualClock()];
  const deps = { kv, clock, random: seededRandom(1), nodes: { find: () => undefined } };
  const never = new AbortController().signal;
  const watch = async (afterEventId: string) =>
    eventsWithProgress(deps, await positionAfter(deps, afterEventId), never);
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
  expect(places).toEqual(['2', '2.0', '3.0'].map((afterEventId) => ({ afterEventId })));

  const missesNothing = await watch('2');
  for (const afterEventId of ['2', '2.0']) expect((await missesNothing.next()).value).toEqual({ afterEventId });
  await missesNothing.return(undefined);
  await kv.compact(2);
  const late = await watch('2');
  await late.next();
  expect(await late.next().catch(errorCode)).toBe('out_of_range');
  await sendEvent(deps, create(EventSchema, { payload: { case: 'placement', value: {} } }));
  const again = await watch('3.0');
  expect((await again.next()).value).toEqual({ afterEventId: '3.0' });
  expect((await again.next()).value).toMatchObject({ event: { eventId: '4.0' } });
  await again.return(undefined);
  await kv.close();
});
