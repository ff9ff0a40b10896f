// The model of shared-data-set.ts with all three clients. In a third of the seeds, the disks ignore case.

import { afterAll, beforeAll, expect } from 'vitest';
import { installed, pythonCommand } from '../../clients/toolchains.js';
import { sdkPrograms } from '../../clients/transfer-clients.js';
import { type FoldingDisk, foldingDisks, makeFoldingDisk } from '../../support/disk/folding-disk.js';
import { describeWith } from '../../support/runner/shared.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { itRandom } from '../../support/simulation/it-random.js';
import type { ModelDeps } from './shared-data-set.js';
import { startModel } from './start-model.js';

const directory = suiteDirectory('data-set-model');

const tools = foldingDisks && installed('go') && installed(pythonCommand);

describeWith('a shared data set', `root, /dev/fuse, go and ${pythonCommand}`, tools, () => {
  let disk: FoldingDisk | undefined;
  let programs: ModelDeps['programs'];
  // The model changes the cache directory, which the builds use too.
  beforeAll(async () => {
    programs = await Promise.all(sdkPrograms.map(async ({ client, build }) => ({ client, command: await build() })));
    disk = await makeFoldingDisk(directory);
  });
  afterAll(() => disk?.remove());
  const model = startModel(directory);

  itRandom(
    'no client loses a change of either side unasked',
    50,
    (random) => model.run(random, { programs, foldingDirectory: random.chance(1 / 3) ? disk!.directory : undefined }),
    () => {
      const failures = ['race', 'quota', 'write-once', 'rights', 'kill'].map((mishap) => `sync fails after ${mishap}`);
      const updates = ['succeeds', 'conflicts', 'mine', 'theirs'].map((outcome) => `update ${outcome}`);
      const moves = ['renamed', 'copied', 'swapped', 'tag', 'digest'];
      const clients = ['Go', 'Python'].flatMap((client) => [`${client} sync`, `${client} checkout`]);
      const folding = [...clients, 'respell', 'update succeeds'].map((event) => `${event}, ignoring case`);
      const mishaps = ['checkout fails after kill', 'sync succeeds after gc'];
      expect([...model.events]).toEqual(
        expect.arrayContaining([...failures, ...mishaps, ...updates, ...moves, ...clients, ...folding]),
      );
    },
  );
});
