// A watch either reports each change, or tells its caller to reload.

import { cp } from 'node:fs/promises';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished } from 'vitest';
import { errorCode } from '../../../../src/base/errors.js';
import { connect } from '../../../../src/client/client.js';
import type { ServerEvent, WatchOptions } from '../../../../src/client/services/event-client.js';
import { startTeams } from '../../../support/access/teams.js';
import { suiteDirectory } from '../../../support/runner/suite-directory.js';
import { serve } from '../../../support/servers/served.js';

type Client = ReturnType<typeof connect>;

const directory = suiteDirectory('event-position');

async function withServer<T>(name: string, use: (client: Client) => Promise<T>): Promise<T> {
  const { server, url } = await serve(undefined, { data: join(directory, name), workers: 0 });
  const client = connect(url);
  try {
    return await use(client);
  } finally {
    client.close();
    await server.close();
  }
}

async function store(client: Client, ...names: string[]): Promise<void> {
  for (const name of names) await (await client.files()).upload(name, name);
}

/** The events of files, up to and including that of `last`. */
async function eventsUntil(client: Client, last: string, options: WatchOptions): Promise<ServerEvent[]> {
  const events: ServerEvent[] = [];
  for await (const event of (await client.events()).watch({ kinds: ['file'], ...options })) {
    events.push(event);
    if (event.kind === 'file' && event.file?.name === last) break;
  }
  return events;
}

const positionOf = ({ id, resumeTag }: ServerEvent) => ({ after: id, resumeTag });
const numbered = (prefix: string, count: number) => Array.from({ length: count }, (_, at) => `${prefix}${at + 1}`);

it('resumes after a restart, but not at a position that a restored server has lost', async () => {
  await withServer('original', (client) => store(client, 'old'));
  await cp(join(directory, 'original'), join(directory, 'copy'), { recursive: true });
  const [old, lost] = await withServer('original', async (client) => {
    await store(client, ...numbered('lost', 10));
    const events = await eventsUntil(client, 'lost10', { after: '0.0' });
    return [events[0]!, events.at(-1)!] as const;
  });

  await withServer('original', async (client) => {
    await store(client, 'new');
    expect(await eventsUntil(client, 'new', positionOf(lost))).toMatchObject([{ file: { name: 'new' } }]);
  });
  await withServer('copy', async (client) => {
    const failureAt = (options: WatchOptions) => {
      const onStart = () => Promise.reject(new Error('the watch has resumed'));
      return eventsUntil(client, '', { ...options, onStart }).catch(errorCode);
    };
    expect(await failureAt({ after: lost.id })).toBe('out_of_range');
    // The restored server passes the lost position.
    await store(client, ...numbered('new', 30));
    expect(await failureAt(positionOf(lost))).toBe('out_of_range');
    expect(await eventsUntil(client, 'new30', positionOf(old))).toHaveLength(30);
  });
});

it('reports what changes while its caller loads the state', () =>
  withServer('start', async (client) => {
    await store(client, 'before');
    const events = await eventsUntil(client, 'during', { onStart: () => store(client, 'during') });
    expect(events).toMatchObject([{ file: { name: 'during' } }]);
  }));

it('gives a new version the time at which it was stored, and a move the time of its delivery', () =>
  withServer('times', async (client) => {
    const files = await client.files();
    for (const content of ['one', 'two']) await files.upload('a', content);
    const storedBy = Date.now();
    await expect.poll(Date.now).toBeGreaterThan(storedBy);
    await files.rename('a', 'b');
    const times = (await eventsUntil(client, 'b', { after: '0.0' })).map(({ time }) => time);
    expect(times.map((time) => time > storedBy)).toEqual([false, false, true]);
  }));

describe('for a caller with grants', () => {
  it('reports a file that leaves its namespaces as deleted, and nothing else of other namespaces', async () => {
    const teams = await startTeams(join(directory, 'teams'), { workers: 0 });
    onTestFinished(() => teams.close());
    const files = await teams.root.client.files();
    const { file_id: fileId } = await files.upload('web/doc', 'one');
    await files.rename(fileId, 'trash/doc');
    await files.upload('trash/doc', 'two');
    await files.delete(fileId);
    await files.upload('web/last', 'three');

    const web = await teams.scoped({ web: ['read'] });
    const events = await eventsUntil(web.client, 'web/last', { after: '0.0' });
    expect(events).toMatchObject([
      { change: 'created', fileId },
      { change: 'deleted', fileId, file: undefined },
      { change: 'created', file: { name: 'web/last' } },
    ]);

    const [same, wider] = [await teams.scoped({ web: ['read'] }), await teams.scoped({ web: ['read'], app: ['read'] })];
    expect(await eventsUntil(same.client, 'web/last', positionOf(events[0]!))).toHaveLength(2);
    expect(await eventsUntil(wider.client, 'web/last', positionOf(events[0]!)).catch(errorCode)).toBe('out_of_range');
  });
});
