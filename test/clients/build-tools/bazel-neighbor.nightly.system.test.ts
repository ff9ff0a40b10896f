// A pull request's real Bazel uploads twice the size of the cache. Bazel's own calls must not make its outputs look needed.

import { randomBytes } from 'node:crypto';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/connect.js';
import { password } from '../../support/access/accounts.js';
import { BazelWorkspace, bazelProgram, grpcCache } from '../../support/build-caches/bazel-workspace.js';
import { describeWith } from '../../support/runner/shared.js';
import { installed } from '../toolchains.js';
import { openWorkbench } from './workbench.js';

const valueBytes = 500_000;

describeWith('Bazel 9', 'Bazel from conda-forge', installed(bazelProgram), () => {
  it('evicts no key of a namespace without a quota', async () => {
    const bench = await openWorkbench(['--cache', '30MiB']);
    onTestFinished(() => bench.close());
    const root = connect(bench.url, { user: 'root', password });
    await (await root.access()).setNamespace({ namespace: 'web/pr/*', quotaBytes: 3 * 2 ** 20 });
    root.close();
    const headers = { authorization: `Bearer ${bench.tokens.ci}` };
    const urls = Array.from({ length: 36 }, (_, index) => `${bench.url}/cache/web/main/${index}`);
    for (const url of urls) await fetch(url, { method: 'PUT', headers, body: randomBytes(valueBytes) });

    const { path, run } = await bench.workspace();
    const program = (await run('sh', ['-c', 'command -v "$0"', bazelProgram])).trim();
    const script = `head -c ${valueBytes} /dev/urandom > $0`;
    const actions = Array.from({ length: 120 }, (_, index) => ({ name: `a${index}`, script }));
    const workspace = await BazelWorkspace.create(program, join(path, 'bazel'), actions);
    onTestFinished(() => workspace.close());
    const cache = [...grpcCache(bench.url, bench.tokens.ci), '--remote_instance_name=web/pr/7'];
    // Outputs that wait for their results belong to no quota, so only few may be in flight.
    await workspace.build({ salt: 'a', flags: [...cache, '--jobs=4', '--noremote_cache_async'] });

    const metrics = await (await fetch(`${bench.url}/metrics`, { headers })).text();
    const unneededBytes = Number(/^cairn_cache_evicted_unneeded_bytes_total (\d+)/m.exec(metrics)?.[1]);
    expect(unneededBytes).toBeGreaterThan(80 * valueBytes);
    const statuses = urls.map(async (url) => (await fetch(url, { method: 'HEAD', headers })).status);
    expect(new Set(await Promise.all(statuses))).toEqual(new Set([200]));
  });
});
