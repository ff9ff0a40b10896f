import { createRouterTransport } from '@connectrpc/connect';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { systemRandom } from '../../../src/base/random.js';
import { connect, FileClient } from '../../../src/client/client.js';
import { EventClient, type ServerEvent } from '../../../src/client/services/event-client.js';
import { EventService } from '../../../src/gen/cairn/v1/event_service_pb.js';
import { startCuttingProxy } from '../../support/network/cutting-proxy.js';
import { type Served, serve, WatchedStore } from '../../support/servers/served.js';

let served: Served;
beforeAll(async () => {
  served = await serve(new WatchedStore());
});
afterAll(() => served.server.close());

it('reports events, including those that occurred while disconnected', async () => {
  const proxy = await startCuttingProxy(served.url);
  const client = connect(proxy.url);
  const files = new FileClient({ addresses: [served.url] });
  const events = (await client.events()).watch({ kinds: ['file', 'stream'], after: '0.0' });
  const next = async () => (await events.next()).value as ServerEvent;

  const { file_id: fileId } = await files.upload('diary', Buffer.from('one'));
  const file = { name: 'diary', version: 1, size: 3 };
  expect(await next()).toMatchObject({ kind: 'file', change: 'created', fileId, file });
  proxy.refuses = true;
  proxy.cutAll();
  await files.delete(fileId);
  const direct = connect(served.url);
  await (await direct.streams()).append('cam', [Buffer.from('1')]);
  proxy.refuses = false;
  expect(await next()).toMatchObject({ kind: 'file', change: 'deleted', fileId, file: undefined });
  expect(await next()).toMatchObject({ kind: 'stream', change: 'started', key: 'cam' });
  await events.return(undefined);
  for (const each of [client, direct, files]) each.close();
  await proxy.close();
});

it('resumes at its position even if there were no events', async () => {
  const asked: string[] = [];
  const transport = createRouterTransport(({ service }) => {
    service(EventService, {
      async *watchEvents({ afterEventId }) {
        asked.push(afterEventId);
        // The first two calls end before there is an event.
        if (asked.length < 3) yield { afterEventId: `${asked.length}.0` };
        else yield { event: { eventId: '3.0', payload: { case: 'placement', value: {} } } };
      },
    });
  });
  const events = new EventClient({ transport, clock: systemClock, random: systemRandom }).watch();
  expect((await events.next()).value).toMatchObject({ kind: 'placement', id: '3.0' });
  expect(asked).toEqual(['', '1.0', '2.0']);
  await events.return(undefined);
});
