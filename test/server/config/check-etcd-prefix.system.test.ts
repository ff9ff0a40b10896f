// Clusters that share one etcd, with prefixes that contain each other.

import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { errorCode } from '../../../src/base/errors.js';
import { systemRandom } from '../../../src/base/random.js';
import { copyNames, exportLines, importFile } from '../../../src/cli/admin/meta-transfer.js';
import { ensureClusterId } from '../../../src/cluster/cluster-id.js';
import { EtcdKv } from '../../../src/meta/etcd/etcd-kv.js';
import { textKey } from '../../../src/meta/keys.js';
import { checkEtcdPrefix } from '../../../src/server/config/check-etcd-prefix.js';
import { putOne } from '../../conformance/kv-kit.js';
import { etcdProgram, startEtcd } from '../../support/metadata/etcd.js';
import { describeWith } from '../../support/runner/shared.js';
import { withDirectory } from '../../support/stores/local-store.js';

describeWith('in one etcd', 'etcd', etcdProgram, (program) => {
  it('refuses a new cluster inside or around another, and keeps those that exist from deleting each other', () =>
    withDirectory(async (directory) => {
      const { endpoints, stop } = await startEtcd(program, 1);
      const opened: EtcdKv[] = [];
      const at = (prefix: string) => {
        opened.push(new EtcdKv({ endpoints, prefix, clock: systemClock }));
        return opened.at(-1)!;
      };
      const warnings: unknown[] = [];
      const logger = { warn: (message: unknown) => void warnings.push(message) };
      const check = (etcdPrefix: string) =>
        checkEtcdPrefix(at(etcdPrefix), { config: { etcd: endpoints, etcdPrefix }, logger, clock: systemClock }).then(
          () => 'ok',
          errorCode,
        );
      try {
        const outer = at('cairn/');
        await ensureClusterId(outer, systemRandom);
        await putOne(outer, textKey('file/name/cluster/id'));
        const refused = ['cairn/staging/', 'cairn/x', 'cairn', 'c'];
        for (const prefix of refused) expect(await check(prefix)).toBe('failed_precondition');
        for (const prefix of ['cairn/', 'cairn-staging/']) expect(await check(prefix)).toBe('ok');
        const path = join(directory, 'export');
        await writeFile(
          path,
          (async function* () {
            for await (const line of exportLines(outer)) yield `${line}\n`;
          })(),
        );
        const { signal } = new AbortController();
        await importFile(outer, path, signal);

        // Release 0.2.0 allowed this.
        const inner = at('cairn/staging/');
        const id = await ensureClusterId(inner, systemRandom);
        expect([await check('cairn/'), await check('cairn/staging/'), warnings.length]).toEqual(['ok', 'ok', 1]);
        await expect(importFile(outer, path, signal)).rejects.toMatchObject({ code: 'failed_precondition' });
        await expect(copyNames(at('empty/'), outer, signal)).rejects.toMatchObject({ code: 'failed_precondition' });
        expect(await ensureClusterId(inner, systemRandom)).toBe(id);
      } finally {
        await Promise.all(opened.map((kv) => kv.close()));
        await stop();
      }
    }));
});
