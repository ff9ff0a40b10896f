import { afterAll, beforeAll, expect, it } from 'vitest';
import * as browser from '../../../src/client/browser.js';
import { FileClient } from '../../../src/client/client.js';
import type { MatchOptions } from '../../../src/client/files/if-match.js';
import { FileServer } from '../../support/servers/file-server.js';
import { seededRandom } from '../../support/simulation/random.js';

let server: FileServer;
let files: FileClient;
beforeAll(async () => {
  server = await FileServer.start();
  files = new FileClient({ addresses: [server.url] });
});
afterAll(async () => {
  files.close();
  await server.close();
});

/** Large enough for a delta. */
const content = seededRandom(1).bytes(1_200_000);

it.each<[string, (name: string, options: MatchOptions) => Promise<unknown>]>([
  ['upload', (name, options) => files.upload(name, content, options)],
  ['upload of a stream', (name, options) => files.upload(name, ['a', 'b'], options)],
  [
    'upload in a browser',
    (name, options) => new browser.FileClient({ addresses: [server.url] }).upload(name, 'a', options),
  ],
  [
    'uploadResumable',
    (name, options) => files.uploadResumable(name, content.length, (at) => content.subarray(at), options),
  ],
  [
    'addStored',
    async (name, options) => files.addStored(name, (await files.info(name, { version: 1 })).manifest!, options),
  ],
  ['restore', (name, options) => files.restore(name, 1, options)],
  ['rename', (name, options) => files.rename(name, 'renamed', options)],
  ['delete', (name, options) => files.delete(name, options)],
])('%s needs the latest content', async (name, change) => {
  const stale = await files.info((await files.upload(name, 'old')).file_id);
  const latest = await files.info((await files.upload(name, content)).file_id);
  await expect(change(name, { ifMatch: stale })).rejects.toMatchObject({ code: 'failed_precondition' });
  expect(await files.info(name)).toEqual(latest);
  expect(await files.listUploadSessions()).toEqual([]);
  await change(name, { ifMatch: latest });
  expect((await files.find(name))?.version).not.toBe(2);
});

it('deletes with `expectedVersion` only the latest version, even if a newer one has equal content', async () => {
  await files.upload('expected', 'a');
  await files.upload('expected', 'a');
  await expect(files.delete('expected', { expectedVersion: 1 })).rejects.toMatchObject({ code: 'failed_precondition' });
  expect((await files.versions('expected')).total).toBe(2);
  await files.delete('expected', { expectedVersion: 2 });
  expect(await files.find('expected')).toBeUndefined();
});

it.each([{ version: '' }, { expectedVersion: '' }, { version: 0 }, { expectedVersion: Number.NaN }])(
  'deletes nothing with %o',
  async (options) => {
    await files.upload('kept', 'a');
    await expect(files.delete('kept', options as never)).rejects.toMatchObject({ code: 'invalid_argument' });
    expect(await files.find('kept')).toBeDefined();
  },
);

it.each(['TAG', '"TAG"', 'W/"TAG"', '*'])('accepts %s, but not for a missing file', async (form) => {
  const { manifest } = await files.info((await files.upload('forms', 'a')).file_id);
  const options = { ifMatch: form.replace('TAG', manifest!) };
  await files.delete('forms', options);
  await expect(files.upload('forms', 'a', options)).rejects.toMatchObject({ code: 'failed_precondition' });
});

it.each(['', null, 3, {}, 'a\nb'])('refuses %j', async (ifMatch) => {
  await expect(files.upload('wrong', 'a', { ifMatch } as never)).rejects.toMatchObject({ code: 'invalid_argument' });
});

it('sends no delta for a misspelled ifExists', async () => {
  await files.upload('taken', content);
  await expect(files.upload('taken', content, { ifExists: 'skip' as never })).rejects.toMatchObject({
    code: 'invalid_argument',
  });
});
