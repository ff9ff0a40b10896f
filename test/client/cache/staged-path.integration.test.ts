// What a restore does when another one works on the same path.

import fs from 'node:fs';
import { syncBuiltinESMExports } from 'node:module';
import { join } from 'node:path';
import { afterEach, expect, it, vi } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { StagedPath } from '../../../src/client/cache/staged-path.js';
import { StagingLocks } from '../../../src/client/cache/staging-locks.js';
import { jobWith } from '../../support/build-caches/cache-jobs.js';

afterEach(() => {
  vi.restoreAllMocks();
  syncBuiltinESMExports();
});

it.each<{ race: string; files: Record<string, string>; other(path: string): unknown }>([
  { race: 'creates the directory', files: {}, other: (path) => fs.mkdirSync(join(path, 'y'), { recursive: true }) },
  { race: 'moves the file aside', files: { 'a/x': 'old', 'a/y': '' }, other: (path) => fs.rmSync(join(path, 'x')) },
  { race: 'makes the directory read-only', files: { 'a/y': '' }, other: (path) => fs.chmodSync(path, 0o555) },
])('merges although the other $race just before a rename', async ({ files, other }) => {
  const [real, locks] = [join(await jobWith(files), 'a'), new StagingLocks(systemClock)];
  const stage = new StagedPath({ name: 'a', absolute: real, real }, new Map(), locks);
  stage.begin(true);
  fs.mkdirSync(stage.content);
  fs.writeFileSync(join(stage.content, 'x'), 'new');
  const { renameSync } = fs;
  vi.spyOn(fs, 'renameSync').mockImplementationOnce((from, to) => {
    other(real);
    renameSync(from, to);
  });
  syncBuiltinESMExports();
  stage.commit();
  locks.release();
  stage.removeStaging();
  expect([fs.readdirSync(real), fs.readFileSync(join(real, 'x'), 'utf8')]).toEqual([['x', 'y'], 'new']);
});

it('judges a staging directory by its age only if it has no lock', async () => {
  const directories = [await jobWith(), await jobWith()];
  const [owner, tomorrow] = [
    new StagingLocks(systemClock),
    new StagingLocks({ now: () => systemClock.now() + 86_400_000 }),
  ];
  const abandonedFor = (locks: StagingLocks) => directories.filter((each) => locks.isAbandoned(each));
  for (const each of directories) owner.hold(each);
  expect(abandonedFor(tomorrow)).toEqual([]);
  owner.release();
  expect([abandonedFor(owner), abandonedFor(tomorrow)]).toEqual([[], directories]);
});
