// Real etcd members as child processes, for the tests of the etcd engine.

import { spawnSync } from 'node:child_process';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { etcdMembers } from '../../../tools/processes/engine-processes.js';
import type { LocalProcess } from '../../../tools/processes/local-process.js';
import { freePorts } from '../network/free-ports.js';

/** The program's name; undefined where it is not installed. */
export const etcdProgram: string | undefined =
  spawnSync('etcd', ['--version']).error === undefined ? 'etcd' : undefined;

export type EtcdMember = LocalProcess;

export interface EtcdCluster {
  readonly members: readonly EtcdMember[];
  readonly endpoints: readonly string[];
  /** Ends all members and removes their data. */
  stop(): Promise<void>;
}

/** Resolves when every member serves. */
export async function startEtcd(program: string, size: number): Promise<EtcdCluster> {
  const directory = await mkdtemp(join(tmpdir(), 'cairn-etcd-'));
  const members = etcdMembers(program, directory, await freePorts(2 * size));
  await Promise.all(members.map((each) => each.start()));
  return {
    members,
    endpoints: members.map(({ url }) => url),
    async stop() {
      await Promise.all(members.map((each) => each.kill()));
      await rm(directory, { recursive: true, force: true });
    },
  };
}
