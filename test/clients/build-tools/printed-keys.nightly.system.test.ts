// `cairn cache why` and `cairn cache rm` take each key as the real tool prints it, found as docs/operating/cache.md says.

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it, onTestFinished } from 'vitest';
import { connect } from '../../../src/client/connect.js';
import { password } from '../../support/access/accounts.js';
import { BazelWorkspace, bazelProgram, grpcCache } from '../../support/build-caches/bazel-workspace.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { describeWith } from '../../support/runner/shared.js';
import { installed, npmTools } from '../toolchains.js';
import { isLinuxOnX64, openWorkbench, type Workbench } from './workbench.js';

let bench: Workbench;
let token: string;
beforeAll(async () => {
  bench = await openWorkbench(['--cache', '1GiB', '--max-blob-size', '1MiB']);
  const root = connect(bench.url, { user: 'root', password });
  ({ token } = await (await root.accounts()).createToken({}));
  root.close();
});
afterAll(() => bench.close());

async function expectExplainedAndRemoved(namespace: string, key: string | undefined): Promise<void> {
  const cache = async (command: string) => {
    const args = ['cache', command, namespace, key!, '--token', token];
    const { code, stdout, stderr } = await runCairn(args, { server: bench.url });
    expect(code, stderr).toBe(0);
    return stdout;
  };
  expect(await cache('why')).toMatch(/^lookup +hit$.*^writer +ci /ms);
  await cache('rm');
  expect(await cache('why')).toMatch(/^lookup +miss, deleted/m);
}

describeWith('ccache', 'ccache', installed('ccache'), () => {
  it.each(['subdirs', 'flat', 'bazel'])('with the layout %s', async (layout) => {
    const place = await bench.workspace({ 'a.c': 'int a;\n' });
    await place.run('ccache', ['gcc', '-c', 'a.c'], {
      CCACHE_DIR: join(place.path, 'local'),
      CCACHE_LOGFILE: join(place.path, 'log'),
      CCACHE_REMOTE_STORAGE: `${bench.url}/cache/web/${layout}|layout=${layout}|bearer-token=${bench.tokens.ci}|connect-timeout=60000|operation-timeout=60000`,
    });
    const log = await readFile(join(place.path, 'log'), 'utf8');
    await expectExplainedAndRemoved(`http/web/${layout}`, /Result key: (\w+)/.exec(log)?.[1]);
  });
});

describeWith('Turborepo', 'Linux on x64', isLinuxOnX64 || undefined, () => {
  it('prints the key with each task', async () => {
    const place = await bench.workspace({
      'package.json': JSON.stringify({ name: 'web', packageManager: 'npm@10.0.0', scripts: { build: 'echo built' } }),
      'package-lock.json': JSON.stringify({ name: 'web', lockfileVersion: 3, packages: {} }),
      'turbo.json': JSON.stringify({ tasks: { build: {} } }),
    });
    const env = {
      TURBO_API: bench.url,
      TURBO_TOKEN: bench.tokens.ci,
      TURBO_TEAM: 'web/main',
      npm_config_update_notifier: 'false',
    };
    const said = await place.run(join(await npmTools(), '.bin/turbo'), ['run', 'build'], env);
    await expectExplainedAndRemoved('turbo/web/main', /cache miss, executing (\w+)/.exec(said)?.[1]);
  });
});

describeWith('Bazel 9', 'Bazel from conda-forge', installed(bazelProgram), () => {
  it('has the key in its execution log, and names the action of a refused output', async () => {
    const { path, run } = await bench.workspace();
    const program = (await run('sh', ['-c', 'command -v "$0"', bazelProgram])).trim();
    const workspace = await BazelWorkspace.create(program, join(path, 'bazel'), [
      { name: 'a', script: 'echo a > $0' },
      { name: 'large', script: 'head -c 2000000 /dev/urandom > $0' },
    ]);
    onTestFinished(() => workspace.close());
    const log = join(path, 'log.json');
    const flags = [...grpcCache(bench.url, bench.tokens.ci), '--remote_instance_name=main'];
    const keyOf = async (target: string) => {
      await workspace.build({ salt: 'a', targets: [target], flags: [...flags, `--execution_log_json_file=${log}`] });
      const { hash, sizeBytes } = JSON.parse(await readFile(log, 'utf8')).digest;
      return `${hash}/${sizeBytes}`;
    };
    await expectExplainedAndRemoved('bazel/main', await keyOf('a'));
    const why = ['cache', 'why', 'bazel/main', await keyOf('large'), '--token', token];
    const answer = async () => (await runCairn(why, { server: bench.url })).stdout;
    await expect.poll(answer).toMatch(/^lookup +miss, refused.*\nlimit .*--max-blob-size/m);
  });
});
