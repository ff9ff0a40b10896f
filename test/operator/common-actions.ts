// Operator actions that apply to any deployment. Each begins and ends with a healthy deployment, and causes no more
// concurrent failures than docs/concepts/guarantees.md says are tolerated.

import { writeFile } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect } from 'vitest';
import type { SavedSpace } from '../../src/client/services/retention-client.js';
import { textBytes, withInsertion } from '../support/content/text-bytes.js';
import { fetchFrom } from './endpoint.js';
import { interfaces, type PublicInterface } from './interfaces.js';
import type { Item, Ledger } from './ledger.js';
import type { Operator, Setup } from './operator.js';
import type { ServerProcess } from './server-process.js';

export type Actions<S extends Setup> = Readonly<Record<string, (operator: Operator<S>) => Promise<void>>>;

export const day = 86_400_000;

export function interfaceNamed(name: string): PublicInterface {
  return interfaces.find((via) => via.name === name)!;
}

/** A blob that has its own file: the default size is too large for a log record, and too small to be chunked. */
export async function writeLarge(operator: Operator, sizeBytes = 300_000): Promise<Item> {
  const { random } = operator;
  const via = interfaceNamed(random.pick(['blob', 'pin', 'git-lfs object', 'cache key']));
  return (await operator.write(via, random.bytes(sizeBytes)))!;
}

/** The environment of a process whose clock is wrong. */
export async function shiftedClock(operator: Operator, milliseconds: number): Promise<Record<string, string>> {
  const file = `${operator.newPath('clock')}.cjs`;
  await writeFile(file, `const now = Date.now;\nDate.now = () => now() + ${milliseconds};\n`);
  return { NODE_OPTIONS: `--require ${file}` };
}

/** Routine work during a failure. Each command may fail, but must destroy nothing. */
export async function meanwhile(operator: Operator): Promise<void> {
  await operator.traffic();
  const chores = [['gc'], ['scrub', '--now'], ['backup', operator.repository, '--keep-last', '2']];
  await operator.attempt(operator.random.pick(chores));
  await operator.verify();
}

export async function backUp(operator: Operator): Promise<Ledger> {
  await operator.run(['backup', operator.repository, '--keep-last', String(operator.random.between(1, 2))]);
  return operator.ledger.copy();
}

export async function fillDisk(operator: Operator, server: ServerProcess): Promise<void> {
  operator.logStep(`fill the disk of ${server.name}`);
  await server.disk.fill();
  await operator.until('the disk is full', async () => {
    await fetchFrom(server, '/blobs', { method: 'POST', body: operator.random.bytes(500_000) }).catch(() => {});
    return (await operator.problems()).some(({ part, state }) => part === 'disk' && state === 'failing');
  });
  await operator.expectUnwell('a disk is full');
  await meanwhile(operator);
  server.disk.makeSpace();
  await operator.untilHealthy();
}

/** After a metadata rollback, GC is suspended until the operator has checked the names. */
export async function trustMetadata(operator: Operator): Promise<void> {
  await operator.verify();
  for (const server of operator.serving) {
    await operator.until(`${server.name} collects garbage again`, async () => {
      if ((await operator.problems(server)).some(({ code }) => code === 'metadata_distrusted')) {
        await operator.run(await operator.advice(['metadata_distrusted'], /trust-metadata/), { server });
      }
      return (await operator.attempt(['gc'], { server })).code === 0;
    });
  }
}

async function restartAll(operator: Operator, change: () => unknown, signal?: 'SIGTERM'): Promise<void> {
  await operator.stop(operator.setup.servers, signal);
  await change();
  await operator.start(...operator.setup.servers);
  await operator.untilHealthy();
}

/** Verifies a server outside the deployment against the ledger. */
async function verifyCopy(operator: Operator, copy: ServerProcess, ledger: Ledger): Promise<void> {
  await operator.run(['gc'], { server: copy });
  await ledger.verify(() => copy);
  await operator.expectClosed([copy]);
  expect(await operator.problems(copy)).toEqual([]);
  await copy.stop('SIGKILL');
  await copy.wipe();
}

export const convertingAction = 'store similar blobs, and kill all servers while they convert them';

export const commonActions: Actions<Setup> = {
  async 'kill all servers during writes'(operator) {
    const writing = operator.write(
      operator.random.pick(interfaces.filter(({ name }) => ['file', 'blob', 'stream'].includes(name))),
    );
    await sleep(operator.random.below(20));
    await operator.stop(operator.setup.servers, 'SIGKILL');
    await writing;
    await operator.start(...operator.setup.servers);
    await operator.untilHealthy();
  },

  async 'run as a cache for a while'(operator) {
    const { random } = operator;
    await operator.write(interfaceNamed('git-lfs object'), random.bytes(400_000));
    const { bytes } = JSON.parse(await operator.run(['status', '--json'])) as { bytes: number };
    const sizeBytes = Math.max(24 * 2 ** 20, 2 * bytes);
    operator.ledger.allowEviction();
    await restartAll(
      operator,
      () => {
        operator.isCache = true;
        operator.flags = ['--max-size', String(sizeBytes), '--keep', '1s'];
        operator.gateways = random.pick([['http'], ['http', 'lfs']]);
      },
      'SIGTERM',
    );
    const keys: string[] = [];
    await operator.until('the cache has taken more than its size', async () => {
      for (let i = 0; i < 4; i++) {
        const key = `/cache/flood/${operator.journal.length}-${keys.length}`;
        const response = await fetchFrom(random.pick(operator.serving), key, {
          method: 'PUT',
          body: random.bytes(2 ** 20),
        });
        if (response.ok) keys.push(key);
      }
      return keys.length * 2 ** 20 > 1.2 * sizeBytes;
    });
    await meanwhile(operator);
    for (const key of keys) await fetchFrom(operator.serving[0]!, key, { method: 'DELETE' });
    await restartAll(operator, () => {
      operator.isCache = false;
      operator.flags = [];
      operator.gateways = ['http', 'lfs'];
    });
  },

  async 'collect garbage'(operator) {
    await operator.traffic({ writes: 2, deletes: 6 });
    await operator.run(['gc']);
  },

  async [convertingAction](operator) {
    const { random } = operator;
    const original = textBytes(random, 2_500_000);
    const similar = [original, withInsertion(original, 'one'), withInsertion(original, 'two')];
    const names = ['blob', 'tree', 'file', 'pin', 'git-lfs object', 'cache key'];
    for (const bytes of similar) await operator.write(interfaceNamed(random.pick(names)), bytes);
    const converting = operator.attempt(['gc']);
    await sleep(random.below(500));
    await operator.stop(operator.setup.servers, 'SIGKILL');
    await operator.start(...operator.setup.servers);
    await converting;
    await operator.untilHealthy();
    await operator.until('the blobs are converted', async () => {
      const { space } = JSON.parse(await operator.run(['gc', '--json'])) as { space: SavedSpace };
      return space.obstacles.length === 0 && space.logicalBytes - space.storedBytes > 0.4 * original.length;
    });
  },

  async 'back up, prune, and restore elsewhere'(operator) {
    await backUp(operator);
    await operator.traffic();
    const ledger = await backUp(operator);
    await operator.traffic();
    const copy = await operator.sideServer('restored');
    const isStopped = operator.random.chance(0.5);
    if (isStopped) await operator.restoreInto(copy);
    await copy.start(['--gateway', 'all']);
    if (!isStopped) await operator.run(['restore', operator.repository, '--without-accounts'], { server: copy });
    await verifyCopy(operator, copy, ledger);
  },

  async 'back up once with a wrong clock'(operator) {
    const repository = operator.newPath('daily');
    for (const days of [400, 1, 2]) {
      const env = await shiftedClock(operator, days * day);
      await operator.run(['backup', repository, '--keep-daily', '7'], { env, ownProcess: true });
      await operator.traffic({ writes: 1, deletes: 0 });
    }
    expect(await operator.run(['backup', repository, '--list'])).toMatch(/^3\t.*\n2\t/m);
  },

  async 'move to another server, and stay after all'(operator) {
    const copy = await operator.sideServer('moved');
    await copy.start(['--gateway', 'all']);
    await operator.run(['move', copy.url, '--without-accounts']);
    await verifyCopy(operator, copy, operator.ledger);
    await operator.expectUnwell('the move has put the servers into maintenance');
    for (const _ of operator.setup.servers) await operator.follow(['maintenance'], /off$/);
    await operator.untilHealthy();
  },

  async 'change all addresses'(operator) {
    await restartAll(operator, () => Promise.all(operator.setup.servers.map((server) => server.changeAddresses())));
  },
};

export async function toggleWorkers(operator: Operator): Promise<void> {
  operator.flags = operator.flags.length > 0 ? [] : ['--workers', '1', '--chunking', 'fixed:64KiB'];
  await rollingRestart(operator);
}

/** A rolling restart, as the upgrade guide describes it, with traffic in between. */
export async function rollingRestart(
  operator: Operator,
  change: (server: ServerProcess) => unknown = () => {},
): Promise<void> {
  const { servers } = operator.setup;
  for (const server of servers) {
    const current = servers.find(({ program }) => program === undefined);
    if (servers.length > 1 && current !== undefined) {
      await operator.run(['cluster', 'ok-to-stop', server.name, '--wait', '2m'], { server: current });
    }
    await operator.stop([server], 'SIGTERM');
    if (servers.length > 1) await operator.traffic({ writes: 2, deletes: 1 });
    await change(server);
    await operator.start(server);
  }
  await operator.untilHealthy();
}
