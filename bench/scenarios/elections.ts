// Measures write unavailability when the leader of a three-node Raft group is killed under continuous writes: from
// SIGKILL until either survivor acknowledges a write sent after it.

import { textKey } from '../../src/meta/keys.js';
import type { KvStore } from '../../src/meta/kv.js';
import { raftElectionTicks, raftTickMilliseconds } from '../../src/meta/raft/start-driver.js';
import { leaderOf, type MetadataServer, startGroup } from '../metadata-servers.js';

const writersPerServer = 2;
/** Target: the longest interruption, in election timeouts. */
const budget = 2;

export async function elections(directory: string, rounds: number): Promise<string> {
  let servers = await startGroup(directory, 3);
  try {
    const times: number[] = [];
    while (times.length < rounds) {
      const leader = await leaderOf(servers);
      const others = servers.filter((server) => server !== leader);
      times.push(await interruption(leader, others));
      await leader.close();
      servers = [...others, await leader.start()];
    }
    return section(times);
  } finally {
    await Promise.all(servers.map((server) => server.close()));
  }
}

/** Kills the leader and returns the length of the interruption in milliseconds. */
async function interruption(leader: MetadataServer, others: readonly MetadataServer[]): Promise<number> {
  let killedAt = Number.POSITIVE_INFINITY;
  let acknowledgedAt: number | undefined;
  let before = 0;
  const write = async (kv: KvStore, key: Uint8Array) => {
    while (acknowledgedAt === undefined) {
      const sentAt = performance.now();
      const isDone = await kv.txn({ success: [{ kind: 'put', key, value: key }] }).then(
        () => true,
        () => false,
      );
      if (isDone && sentAt >= killedAt) acknowledgedAt ??= performance.now();
      else if (isDone) before++;
      else await new Promise((resolve) => setImmediate(resolve));
    }
  };
  const writers = others.flatMap(({ kv }, at) =>
    Array.from({ length: writersPerServer }, (_, i) => write(kv, textKey(`election/${at}/${i}`))),
  );
  while (before < 20) await new Promise((resolve) => setImmediate(resolve));
  const killed = leader.process.kill();
  killedAt = performance.now();
  await Promise.all([killed, ...writers]);
  return acknowledgedAt! - killedAt;
}

function section(times: readonly number[]): string {
  const timeout = raftTickMilliseconds * raftElectionTicks;
  const sorted = [...times].sort((a, b) => a - b);
  const row = (name: string, milliseconds: number, verdict = '') =>
    `| ${name} | ${milliseconds.toFixed(0)} | ${(milliseconds / timeout).toFixed(2)} | ${verdict} |`;
  const longest = sorted.at(-1)!;
  return [
    `## Elections: writes interrupted by killing the leader, ${times.length} times`,
    '',
    `Three nodes, ${2 * writersPerServer} clients. The election timeout is ${timeout} ms; each node adds a random jitter of up to half of that.`,
    '',
    '| from SIGKILL to the next acknowledged write | ms | election timeouts | budget |',
    '|---|---:|---:|---|',
    row('shortest', sorted[0]!),
    row('median', sorted[Math.floor(sorted.length / 2)]!),
    row('90th percentile', sorted[Math.ceil(sorted.length * 0.9) - 1]!),
    row('longest', longest, `≤ ${budget}${longest > budget * timeout ? ' **missed**' : ''}`),
    '',
  ].join('\n');
}
