// One cluster of three real processes for all tests of a suite, since starting it costs more than most tests do.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach } from 'vitest';
import { RaftProcesses, type RaftProcessesOptions } from './raft-processes.js';

interface SharedCluster {
  readonly group: RaftProcesses;
  /** It has a data directory for each server, under the server's name. */
  readonly directory: string;
}

/** The tests run in order. Each but the last must leave all servers running, and each begins with a settled cluster. */
export function useCluster(options: () => RaftProcessesOptions = () => ({})): () => SharedCluster {
  let directory: string;
  let group: RaftProcesses | undefined;
  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'cairn-cluster-'));
    group = await RaftProcesses.start(directory, 3, options());
  });
  beforeEach(() => group!.settled());
  afterAll(async () => {
    await group?.stop();
    await rm(directory, { recursive: true, force: true });
  });
  return () => ({ group: group!, directory });
}
