// One server with a local store, and the operator's actions on it.

import { cp, open, readdir, rename, rm } from 'node:fs/promises';
import { join } from 'node:path';
import { expect } from 'vitest';
import { makeSmallDisk } from '../support/disk/small-disk.js';
import {
  type Actions,
  backUp,
  commonActions,
  day,
  fillDisk,
  interfaceNamed,
  meanwhile,
  shiftedClock,
  toggleWorkers,
  trustMetadata,
  writeLarge,
} from './common-actions.js';
import { blake3Of } from './interfaces.js';
import type { Setup } from './operator.js';
import { ServerProcess } from './server-process.js';

/** Large enough not to count as nearly full. It uses memory only for what is stored. */
export const diskSize = '4g';

export async function singleNode(_directory: string, seed: number): Promise<Setup> {
  const server = await ServerProcess.create('n1', await makeSmallDisk(diskSize));
  return { servers: [server], hasAccounts: seed % 2 === 0, flagsOf: () => [], close: () => server.disk.remove() };
}

/** Overwrites bytes in the middle of the file of a large blob, or removes that file. */
export async function damageFile(
  server: ServerProcess,
  bytes: Uint8Array,
  how: 'overwrite' | 'remove',
): Promise<boolean> {
  const large = join(server.data, 'large');
  const name = (await readdir(large, { recursive: true })).find((each) =>
    each.replaceAll('/', '').includes(blake3Of(bytes).slice(8, 40)),
  );
  if (name === undefined) return false;
  if (how === 'remove') await rm(join(large, name));
  else {
    const file = await open(join(large, name), 'r+');
    await file.write(Buffer.from('damage'), 0, 6, bytes.length >> 1).finally(() => file.close());
  }
  return true;
}

export const singleNodeActions: Actions<Setup> = {
  ...commonActions,
  'restart with other flags': toggleWorkers,
  'fill the disk': (operator) => fillDisk(operator, operator.setup.servers[0]!),

  async 'damage a blob, back up again, and restore it'(operator) {
    const standalone = await operator.write(interfaceNamed('blob'), operator.random.bytes(100_000));
    const items = [standalone!, await writeLarge(operator)];
    await backUp(operator);
    const [server] = operator.setup.servers;
    await operator.stop([server!]);
    for (const { bytes } of items) {
      expect(await damageFile(server!, bytes, operator.random.pick(['overwrite', 'remove'] as const))).toBe(true);
    }
    await operator.start(server!);
    if (operator.random.chance(0.5)) await operator.verify({ hidesData: true });
    else await operator.attempt(['scrub', '--now']);
    await operator.expectUnwell('a blob is damaged');
    await operator.attempt(['backup', operator.repository, '--keep-last', '1']);
    const { stdout } = await operator.attempt(await operator.advice(['damaged_blobs'], /^scrub/));
    await operator.run(['restore', operator.repository, ...stdout.match(/^blake3:\w+/gm)!]);
    await operator.untilHealthy();
  },

  async 'put back an old meta/, and then the right one'(operator) {
    const [server] = operator.setup.servers;
    const [meta, old, right] = [
      join(server!.data, 'meta'),
      operator.newPath('meta'),
      join(server!.disk.directory, 'meta'),
    ];
    await operator.stop([server!]);
    await cp(meta, old, { recursive: true });
    await operator.start(server!);
    await operator.write(interfaceNamed(operator.random.pick(['file', 'tree', 'stream'])), operator.random.bytes(3000));
    await operator.stop([server!]);
    await rename(meta, right);
    await cp(old, meta, { recursive: true });
    await operator.start(server!);
    await operator.expectUnwell('the metadata has gone back in time');
    expect((await operator.attempt(['gc'])).code).not.toBe(0);
    await operator.stop([server!]);
    await rm(meta, { recursive: true });
    await rename(right, meta);
    await operator.start(server!);
    await trustMetadata(operator);
    await operator.untilHealthy();
  },

  async 'lose the disk, and restore a backup'(operator) {
    const [server] = operator.setup.servers;
    const ledger = await backUp(operator);
    await operator.traffic();
    await operator.stop([server!], 'SIGKILL');
    await server!.wipe();
    await operator.restoreInto(server!);
    operator.ledger = ledger;
    await operator.start(server!);
    await operator.untilHealthy();
  },

  async 'start a second server on the same directory'(operator) {
    const second = await operator.sideServer('n1', operator.setup.servers[0]!.data);
    await expect(second.start([])).rejects.toThrow('in use');
  },

  async 'run with a wrong clock'(operator) {
    const [server] = operator.setup.servers;
    for (const env of [await shiftedClock(operator, operator.random.pick([-400, 400]) * day), {}]) {
      await operator.stop([server!]);
      server!.env = env;
      await operator.start(server!);
      await meanwhile(operator);
    }
    await operator.untilHealthy();
  },
};
