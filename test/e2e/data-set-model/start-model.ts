// The server that the seeds of one test file share.

import { join } from 'node:path';
import { afterAll, beforeAll, expect, vi } from 'vitest';
import { startTeams, type Teams } from '../../support/access/teams.js';
import type { SeededRandom } from '../../support/simulation/random.js';
import { type ModelDeps, runSharedDataSet } from './shared-data-set.js';
import { VersionLedger } from './version-ledger.js';

export interface Model {
  /** The kinds of events that have happened, so that a test can check its coverage. */
  readonly events: ReadonlySet<string>;
  run(random: SeededRandom, variety?: Pick<ModelDeps, 'programs' | 'foldingDirectory'>): Promise<void>;
}

/** Call this while a suite is collected. */
export function startModel(directory: string): Model {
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
  return {
    events,
    async run(random, variety) {
      const onEvent = (kind: string) => void events.add(variety?.foldingDirectory ? `${kind}, ignoring case` : kind);
      await runSharedDataSet({ teams, ledger, directory, random, ...variety, onEvent });
      expect(ledger.collisions.splice(0), 'paths that a version has in two spellings').toEqual([]);
    },
  };
}
