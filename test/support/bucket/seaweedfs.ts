// A real object store as a child process: SeaweedFS, which `bench/install-peers weed` builds.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { systemClock } from '../../../src/base/clock.js';
import { systemRandom } from '../../../src/base/random.js';
import type { ObjectStore } from '../../../src/lib/object-store/object-store.js';
import { openObjectStore } from '../../../src/lib/object-store/open-object-store.js';
import type { PrepareBody } from '../../../src/lib/object-store/s3/prepared-body.js';
import {
  findEngine,
  seaweedPortsCount,
  seaweedServer,
  seaweedVariables,
} from '../../../tools/processes/engine-processes.js';
import type { LocalProcess } from '../../../tools/processes/local-process.js';
import { freePorts } from '../network/free-ports.js';

/** The program's path; undefined where it is not installed. */
export const weedProgram: string | undefined = findEngine('weed');

export interface Seaweed extends LocalProcess {
  /** The `AWS_…` environment variables that give access to the bucket `cairn`. */
  readonly variables: Readonly<Record<string, string>>;
  /** Opens a folder of the bucket, optionally through another address such as a proxy. */
  open(folder: string, url?: string, prepareBody?: PrepareBody): Promise<ObjectStore>;
  /** Ends it and removes its data. */
  stop(): Promise<void>;
}

/** Resolves when it serves. */
export async function startSeaweed(program: string): Promise<Seaweed> {
  const directory = await mkdtemp(join(tmpdir(), 'cairn-weed-'));
  const server = await seaweedServer(program, directory, await freePorts(seaweedPortsCount));
  await server.start();
  return testBucket(server, directory);
}

/** Wraps a running object store that has its data in `directory`. */
export function testBucket(server: LocalProcess, directory: string): Seaweed {
  return {
    ...server,
    variables: seaweedVariables(server.url),
    open: (folder, url = server.url, prepareBody = undefined) =>
      openObjectStore(`s3://cairn/${folder}`, {
        variables: seaweedVariables(url),
        homeDirectory: '/',
        readTextFile: async () => undefined,
        clock: systemClock,
        random: systemRandom,
        prepareBody,
      }),
    async stop() {
      await server.kill();
      await rm(directory, { recursive: true, force: true });
    },
  };
}
