// A server refuses an etcd in which its names would appear to be lost.

import { expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { errorCode } from '../../../src/base/errors.js';
import { textKey } from '../../../src/meta/keys.js';
import { openMetadata } from '../../../src/server/backend/open-metadata.js';
import { type ServerConfig, serverConfig } from '../../../src/server/config/config.js';
import { createLogger } from '../../../src/server/config/logger.js';
import { etcdProgram, startEtcd } from '../../support/metadata/etcd.js';
import { describeWith } from '../../support/runner/shared.js';
import { withDirectory } from '../../support/stores/local-store.js';

const open = (settings: Partial<ServerConfig>) =>
  openMetadata({ config: serverConfig(settings), logger: createLogger('silent'), clock: systemClock });

async function openAndPut(settings: Partial<ServerConfig>): Promise<void> {
  const { kv, close } = await open(settings);
  await kv.txn({ success: [{ kind: 'put', key: textKey('key'), value: textKey('value') }] });
  await close();
}

describeWith('with a real etcd', 'etcd', etcdProgram, (program) => {
  it('refuses an empty etcd for a directory that has names', () =>
    withDirectory(async (data) => {
      const cluster = await startEtcd(program, 1);
      try {
        const inEtcd = { data, meta: 'etcd', etcd: cluster.endpoints } as const;
        await openAndPut({ data });
        expect(await open(inEtcd).catch(errorCode)).toBe('failed_precondition');
        await openAndPut({ ...inEtcd, data: `${data}/other` });
        await openAndPut(inEtcd);
      } finally {
        await cluster.stop();
      }
    }));
});
