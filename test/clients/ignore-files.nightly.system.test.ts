// The Go and Python clients read ignore files as git does, and refuse an excluded entry before they send it.

import { rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { type CairnClient, connect, digestBlob } from '../../src/client/client.js';
import { jobWith } from '../support/build-caches/cache-jobs.js';
import { filesOfTree, randomIgnoreCases } from '../support/content/ignore-cases.js';
import { type CairnServerProcess, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { itRandom } from '../support/simulation/it-random.js';
import { installed } from './toolchains.js';
import { sdkClients } from './transfer-clients.js';

const work = suiteDirectory('ignore-files');
let server: CairnServerProcess;
let client: CairnClient;

beforeAll(async () => {
  server = await startCairnServer(['--data', join(work, 'data'), '--durability', 'memory']);
  client = connect(server.url);
});
afterAll(async () => {
  client.close();
  await server.stop();
});

for (const { client: language, needs, prepare } of sdkClients)
  describeWith(language, needs, installed(needs), () => {
    let sync: (name: string, directory: string) => Promise<unknown>;
    beforeAll(async () => {
      const transfer = await prepare();
      sync = (name, directory) => transfer(server.url, ['sync', name, directory]);
    });

    itRandom('stores the files that git lists', 5, async (random) => {
      const [{ directory, files }, name] = [await randomIgnoreCases(random), `${language} ${random.seed}`];
      await sync(name, directory);
      expect(await filesOfTree(client, name)).toEqual(files);
    });

    it.each(['pattern', 'file'])('sends nothing that a %s of the latest version excludes', async (by) => {
      const [name, secret] = [`${language} ${by}`, `the secret of ${language} ${by}`];
      const first = await jobWith(by === 'file' ? { 'd/.cairnignore': '.env' } : { a: '' });
      await client.sync(first, { name, exclude: by === 'file' ? [] : ['.env'], cache: false });
      await expect(sync(name, await jobWith({ 'd/.env': secret }))).rejects.toThrow(`was excluded from ${name}@1`);
      expect(await client.stat([digestBlob(Buffer.from(secret)).hash])).toEqual([undefined]);
    });

    it('publishes an entry whose line is deleted, also if the version has a copy of the line', async () => {
      const directory = await jobWith({ '.cairnignore': '.env', '.env': '' });
      await client.sync(directory, { name: language, exclude: ['.env'], cache: false });
      writeFileSync(join(directory, '.cairnignore'), '');
      await sync(language, directory);
      expect(await filesOfTree(client, language)).toEqual(['.cairnignore', '.env']);
    });

    it('has the server refuse to drop an entry that an unchanged ignore file lists', async () => {
      const [directory, name] = [await jobWith({ '.cairnignore': '*.tmp', 'a.tmp': '', b: '' }), `${language} kept`];
      await client.sync(directory, { name, exclude: ['!a.tmp'], cache: false });
      await expect(sync(name, directory)).rejects.toThrow('would drop it');
    });

    it('refuses a directory that its working copy excludes', async () => {
      const top = await jobWith({ '.cairn/record': '', '.cairnignore': 'out/', 'out/a': '' });
      for (const folder of ['out', '.cairn'])
        await expect(sync(`${language} out`, join(top, folder))).rejects.toThrow('the working copy');
      rmSync(join(top, '.cairn'), { recursive: true });
      await sync(`${language} out`, join(top, 'out'));
    });
  });
