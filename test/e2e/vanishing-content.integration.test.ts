// Calls that name stored content respond to a blob that vanishes during its read as to one that was never there.

import { expect, it, onTestFinished } from 'vitest';
import { readWhole } from '../../src/api/gateway/read-whole.js';
import { errorCode } from '../../src/base/errors.js';
import { kib } from '../../src/base/units.js';
import { connect, FileClient, parseHash } from '../../src/client/client.js';
import { nodesOf } from '../../src/format/tree/node-source.js';
import { storeAgain } from '../../src/names/file/missing-chunks.js';
import { serve } from '../support/servers/served.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import { vanishing } from '../support/stores/vanishing.js';

async function start() {
  const store = new MemoryStore();
  const { server, url } = await serve(store);
  const [files, client] = [new FileClient({ addresses: [url], retryCount: 0 }), connect(url)];
  onTestFinished(() => {
    files.close();
    client.close();
    return server.close();
  });
  await files.upload('source', 'content');
  const root = parseHash((await files.info('source')).manifest!);
  return { store, files, client, root };
}

type Started = Awaited<ReturnType<typeof start>>;

const pin = async ({ client, root }: Started) => (await client.retention()).pin('pin', root);

it.each<[string, number, string, (started: Started) => Promise<unknown>]>([
  ['POST /files/stored', 1, 'failed_precondition', ({ files, root }) => files.addStored('copy', root)],
  ['POST /files/stored', 2, 'failed_precondition', ({ files, root }) => files.addStored('copy', root)],
  ['AddPin', 1, 'not_found', pin],
  ['AddPin', 2, 'not_found', pin],
  ['storeAgain', 1, 'conflict', ({ store, root }) => storeAgain(store, root)],
])('%s fails at read %i with %s', async (_, opensCount, code, call) => {
  const started = await start();
  vanishing(started.store, opensCount);
  expect(await call(started).catch(errorCode)).toBe(code);
});

it('finds no tree node, and no cached value', async () => {
  const write = async () => {
    const store = new MemoryStore();
    const { digest } = await store.write(Buffer.alloc(kib));
    return [vanishing({ open: store.open.bind(store) }), digest] as const;
  };
  const [store, { hash }] = await write();
  expect(await nodesOf(store)(hash)).toBeUndefined();
  expect(await readWhole(...(await write()))).toBeUndefined();
});
