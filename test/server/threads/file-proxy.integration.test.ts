// Files over a real thread channel.

import { MessageChannel } from 'node:worker_threads';
import { expect, it, onTestFinished } from 'vitest';
import { ByteBudget } from '../../../src/base/async/byte-budget.js';
import { systemClock } from '../../../src/base/clock.js';
import { Channel } from '../../../src/server/threads/channel.js';
import { type FilesService, filesProxy, filesService } from '../../../src/server/threads/file-proxy.js';
import { openRetained } from '../../support/servers/retained.js';

it('holds a file for each read, until the read ends or the worker exits', async () => {
  const { files, store } = await openRetained();
  const { port1, port2 } = new MessageChannel();
  onTestFinished(() => port1.close());
  const main = new Channel<{ files: FilesService }, object>(port1);
  const channel = new Channel<object, { files: FilesService }>(port2);
  const isHeld: boolean[] = [];
  const hold = () => {
    const index = isHeld.push(true) - 1;
    return () => void isHeld.splice(index, 1, false);
  };
  main.expose('files', filesService(Object.assign(files, { hold })));
  const proxy = () =>
    filesProxy(
      channel,
      { store, budget: new ByteBudget(0), clock: systemClock },
      { generationOf: undefined, clock: systemClock },
    );

  const info = await files.upload('name', Buffer.from('content'));
  const reads = [(await proxy().open(info.fileId)).bytes(), (await proxy().open(info.fileId)).bytes()];
  for (const read of reads) await read.next();
  await reads[0]!.return(undefined);
  // Calls arrive in order.
  await channel.proxy('files').find(info.fileId, undefined);
  expect(isHeld).toEqual([false, true]);
  main.end();
  await expect.poll(() => isHeld).toEqual([false, false]);
});
