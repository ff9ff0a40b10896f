// Tiers, upstreams and clients of the last release work with those of this one.

import { randomBytes } from 'node:crypto';
import { expect, it, onTestFinished } from 'vitest';
import { findUncached } from '../support/build-caches/bazel-calls.js';
import { jobWith, listing } from '../support/build-caches/cache-jobs.js';
import { startCuttingProxy } from '../support/network/cutting-proxy.js';
import { startSlowProxy } from '../support/network/slow-proxy.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { compileRelease, findRelease } from '../support/releases/released-program.js';
import { describeWith } from '../support/runner/shared.js';
import { testDirectory } from '../support/servers/tiers.js';

async function serve(program: string | undefined, flags: readonly string[], env: Record<string, string> = {}) {
  const server = await startCairnServer(flags, { program, env, ownProcess: true });
  onTestFinished(async () => void (await server.stop()));
  return server;
}

describeWith('a tier beside the last release', 'the git history', findRelease('0.11.0'), () => {
  it.each(['tier', 'upstream'])('works with the %s of that release', { timeout: 600_000 }, async (old) => {
    const released = await compileRelease('0.11.0');
    const [ofTier, ofUpstream] = old === 'tier' ? [released, undefined] : [undefined, released];
    const central = await serve(ofUpstream, ['--data', await testDirectory(), '--cache', '1GiB']);
    const link = await startSlowProxy(central.url, Number.POSITIVE_INFINITY);
    onTestFinished(() => link.close());
    const startTier = async (env = {}) => serve(ofTier, ['--data', await testDirectory(), '--upstream', link.url], env);
    const [first, second] = [await startTier(), await startTier()];
    expect(await findUncached(first.url, [first.url, central.url, second.url])).toEqual([]);

    const succeed = async (server: string, args: string[], options = {}) => {
      const { code, stdout, stderr } = await runCairn(args, { server, program: released, ...options });
      expect(code, stderr).toBe(0);
      return stdout.trim();
    };
    const password = { input: 'correct horse', env: { CAIRN_PASSWORD: 'correct horse' } };
    await succeed(central.url, ['user', 'add', 'root', '--role', 'admin'], password);
    const token = await succeed(central.url, ['token', 'create', '--user', 'root', '--allow', 'read,write'], password);
    const [saving, restoring] = [
      await startTier({ CAIRN_UPSTREAM_TOKEN: token }),
      await startTier({ CAIRN_UPSTREAM_TOKEN: token }),
    ];
    // Slow enough for a new tier to pad its responses to the old client.
    link.bytesPerSecond = 500_000;
    const [saved, restored] = [await jobWith({ 'deps/file': randomBytes(1_500_000) }), await jobWith()];
    const env = { CAIRN_TOKEN: token };
    await succeed(saving.url, ['cache', 'save', 'web/deps', 'deps'], { cwd: saved, env });
    await succeed(restoring.url, ['cache', 'restore', 'web/deps', 'deps'], { cwd: restored, env });
    expect(listing(restored)).toEqual(listing(saved));
  });
});

describeWith('removed keys beside the last release', 'the git history', findRelease('0.11.0'), () => {
  it.each(['tier', 'upstream', 'copies'])(
    'serves an outage after a removal, with the %s of that release',
    { timeout: 600_000 },
    async (old) => {
      const released = await compileRelease('0.11.0');
      const programOf = (part: string) => (old === part ? released : undefined);
      const central = await serve(programOf('upstream'), ['--data', await testDirectory(), '--cache', '1GiB']);
      const link = await startCuttingProxy(central.url);
      onTestFinished(() => link.close());
      const flags = ['--data', await testDirectory(), '--upstream', link.url];
      const call = async ({ url }: { url: string }, key: string, request?: RequestInit) => {
        const response = await fetch(`${url}/cache/web/${key}`, request);
        return response.ok ? response.text() : response.status;
      };
      for (const key of ['kept', 'removed']) await call(central, key, { method: 'PUT', body: key });
      const first = await serve(old === 'upstream' ? undefined : released, flags);
      expect([await call(first, 'kept'), await call(first, 'removed')]).toEqual(['kept', 'removed']);
      await call(first, 'removed', { method: 'DELETE' });
      await first.stop();
      const tier = await serve(programOf('tier'), flags);
      expect(await call(tier, 'kept')).toBe('kept');
      link.refuses = true;
      link.cutAll();
      expect([await call(tier, 'kept'), await call(tier, 'removed')]).toEqual(['kept', 404]);
    },
  );
});
