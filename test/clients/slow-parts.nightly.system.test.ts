// A session looks idle while a proxy buffers its part, so no client lets slow parts grow.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, it, onTestFinished } from 'vitest';
import { mib } from '../../src/base/units.js';
import { describeWith } from '../support/runner/shared.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { serve } from '../support/servers/served.js';
import { seededRandom } from '../support/simulation/random.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import { startRecordingProxy } from './recording-proxy.js';
import { installed } from './toolchains.js';
import { transferClients } from './transfer-clients.js';

const path = join(suiteDirectory('slow-parts'), 'file');

// The Node client also sizes and compresses its parts by the link that it measures, so their lengths vary.
const clients = transferClients.filter(({ client }) => client !== 'Node' && client !== 'command');

for (const { client, needs, prepare } of clients) {
  describeWith(client, needs, installed(needs), () => {
    it('keeps the size of a slow part', async () => {
      const served = await serve(new MemoryStore());
      onTestFinished(() => served.server.close());
      await writeFile(path, seededRandom(1).bytes(18 * mib));
      const lengths: number[] = [];
      const { url } = await startRecordingProxy(served.url, (_line, _, headers) => {
        const length = Number(headers['content-length']);
        return length >= 8 * mib && lengths.push(length) === 1 && { before: () => sleep(4100) };
      });
      await (await prepare())(url, ['put', 'file', path]);
      expect(lengths).toEqual([8 * mib, 8 * mib]);
    });
  });
}
