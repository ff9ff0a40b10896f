// Concurrent uploads of one name, whose contents differ only at the end, with cancels, delays and lost responses.

import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, onTestFinished } from 'vitest';
import { errorCode } from '../../../src/base/errors.js';
import { mib } from '../../../src/base/units.js';
import { FileClient as BrowserFileClient } from '../../../src/client/browser.js';
import { FileClient, uploadToLink } from '../../../src/client/client.js';
import { startRecordingProxy } from '../../clients/recording-proxy.js';
import { startTeams, type Teams } from '../../support/access/teams.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { itRandom } from '../../support/simulation/it-random.js';

const directory = suiteDirectory('upload-races');
let teams: Teams;
beforeAll(async () => {
  teams = await startTeams(directory);
});
afterAll(() => teams.close());

itRandom('gives each upload that resolves a version, and fails only canceled ones', 6, async (random) => {
  const name = `raced-${random.seed}`;
  const link = await (await teams.root.client.access()).createLink({
    uploadFile: name,
    bytesMax: 2 * mib,
    overwrite: true,
  });
  const start = random.bytes(mib + 1000);

  /** Each upload has its own proxy, whose faults are drawn in advance. One of its requests starts the next upload. */
  async function upload(index: number, startNext: () => void) {
    const content = Buffer.concat([start, Buffer.of(index)]);
    const route = random.pick(['upload', 'upload', 'stream', 'browser', 'link', 'link'] as const);
    const [nextAt, canceledAt, lostAt, cutAt, delayedAt] = [5, 20, 8, 8, 6].map((most) => random.between(0, most));
    const controller = new AbortController();
    const { url } = await startRecordingProxy(teams.url, (_, at) => {
      if (at === nextAt) startNext();
      if (at === canceledAt) controller.abort();
      if (at === lostAt || at === cutAt) return { loses: at === lostAt ? 'response' : 'half of the body' };
      return { before: () => sleep(at === delayedAt ? 100 : 0) };
    });
    const settings = { addresses: [url], token: teams.root.token!, retryIntervalMilliseconds: 20, delta: false };
    const files = route === 'browser' ? new BrowserFileClient(settings) : new FileClient(settings);
    onTestFinished(() => files.close());
    // Progress makes the parts small.
    const options = { signal: controller.signal, keepOnCancel: false, onProgress() {} };
    const send = () => {
      if (route === 'link') return uploadToLink(url + new URL(link.url).pathname, content, options);
      return route === 'stream'
        ? files.uploadStream(name, content.length, [content], options)
        : files.upload(name, content, options);
    };
    const outcome = await send()
      .then(({ version }) => version, errorCode)
      .finally(startNext);
    return { route, content, outcome, isCanceled: controller.signal.aborted };
  }

  const uploads: ReturnType<typeof upload>[] = [];
  for (let index = 0; index < 6; index++)
    await new Promise<void>((startNext) => uploads.push(upload(index, startNext)));
  const results = await Promise.all(uploads);
  const files = await teams.root.client.files();
  const versions: Buffer[] = [];
  const latest = (await files.find(name))?.version ?? 0;
  for (let version = 1; version <= latest; version++) versions.push(await files.download(name, { version }));
  for (const { route, content, outcome, isCanceled } of results) {
    const own = versions.flatMap((bytes, at) => (bytes.equals(content) ? [at + 1] : []));
    if (!isCanceled || outcome !== 'canceled') expect(own, route).toEqual([outcome]);
  }
  expect(versions.every((bytes) => results.some(({ content }) => bytes.equals(content)))).toBe(true);
});
