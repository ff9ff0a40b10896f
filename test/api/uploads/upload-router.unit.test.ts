import { expect, it } from 'vitest';
import type { UploadHolder } from '../../../src/api/uploads/open-uploads.js';
import { peerQueryMillisecondsMax, UploadRouter } from '../../../src/api/uploads/upload-router.js';
import { CairnError } from '../../../src/base/errors.js';
import { ManualClock } from '../../support/time/manual-clock.js';
import { settle } from '../../support/time/settle.js';

it('waits for a late node only if that may save an upload in progress', async () => {
  const [clock, thawed] = [new ManualClock(), Promise.withResolvers<number>()];
  const nodes: Record<string, () => Promise<number>> = {
    older: () => Promise.reject(new CairnError('unimplemented', 'no such method')),
    short: async () => 10,
    long: async () => 20,
    frozen: () => thawed.promise,
  };
  const uploadsOf = (nodeId: string) =>
    ({ status: async (_name) => ({ receivedBytes: await nodes[nodeId]!(), wasInterrupted: true }) }) as UploadHolder;
  const router = new UploadRouter({ list: () => Object.keys(nodes), uploadsOf }, clock);
  const find = async (start: number) => (await router.find('name', start))?.nodeId;
  expect(await find(15)).toBe('long');
  const [beginning, continuing] = [find(0), find(30)];
  await settle();
  clock.advance(peerQueryMillisecondsMax);
  expect([await beginning, await find(0)]).toEqual(['long', 'long']);
  thawed.resolve(30);
  expect([await continuing, await find(0)]).toEqual(['frozen', 'frozen']);
});
