// People who share a data set lose no work. shared-data-set.ts has the steps and the rules.

import { join } from 'node:path';
import { afterAll, beforeAll, expect, vi } from 'vitest';
import { startTeams, type Teams } from '../../support/access/teams.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { itRandom, roundsFor } from '../../support/simulation/it-random.js';
import { runSharedDataSet } from './shared-data-set.js';
import { VersionLedger } from './version-ledger.js';

const directory = suiteDirectory('data-set-model');
const events = new Set<string>();
let teams: Teams;
let ledger: VersionLedger;

beforeAll(async () => {
  vi.stubEnv('XDG_CACHE_HOME', join(directory, 'cache'));
  teams = await startTeams(join(directory, 'data'));
  ledger = new VersionLedger(teams.root.client);
});

afterAll(async () => {
  vi.unstubAllEnvs();
  ledger.restore();
  await teams.close();
});

const rounds = roundsFor({ usual: 2, all: 50 });

itRandom(
  'no command loses a change of either side unasked',
  rounds,
  (random) => runSharedDataSet({ teams, ledger, directory, random, onEvent: (kind) => events.add(kind) }),
  () => {
    const failures = ['race', 'quota', 'write-once', 'rights', 'kill'].map((mishap) => `sync fails after ${mishap}`);
    const updates = ['succeeds', 'conflicts', 'mine', 'theirs'].map((outcome) => `update ${outcome}`);
    const moves = ['renamed', 'copied', 'swapped', 'tag', 'digest'];
    const rare =
      rounds < 50 ? [] : [...failures, 'checkout fails after kill', 'sync succeeds after gc', ...updates, ...moves];
    expect([...events]).toEqual(
      expect.arrayContaining(['sync succeeds', 'checkout succeeds', 'checkout fails', ...rare]),
    );
  },
);
