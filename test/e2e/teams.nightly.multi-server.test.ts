// Two teams and a pull request on one server, set up by the commands of docs/operating/teams.md, with real build tools
// and a real OIDC provider; and namespaces in a cluster and on a bucket.

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { installed, npmTools, run } from '../clients/toolchains.js';
import { password } from '../support/access/accounts.js';
import { startIssuer } from '../support/access/oidc-provider.js';
import { TeamCaller } from '../support/access/teams.js';
import { startSeaweed, weedProgram } from '../support/bucket/seaweedfs.js';
import { BazelWorkspace, bazelProgram, grpcCache, remoteHits } from '../support/build-caches/bazel-workspace.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { cairnScript, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { formHeaders, formOf } from '../support/protocols/multipart.js';
import { describeWith } from '../support/runner/shared.js';
import { readProjectFile } from '../support/runner/source-tree.js';
import { testDirectory } from '../support/servers/tiers.js';

const blocksOf = (page: string, language: string) =>
  [...readProjectFile(`docs/operating/${page}.md`).matchAll(new RegExp(`^\`\`\`${language}\n(.*?)^\`\`\``, 'gms'))].map(
    ([, code]) => code!,
  );

/** Follows the guide, with the test's provider in place of GitHub's. Returns the tokens of CI jobs. */
async function followGuide(directory: string) {
  const issuer = await startIssuer();
  onTestFinished(() => issuer.close());
  const rules = blocksOf('oidc', 'toml')[0]!.replace('https://token.actions.githubusercontent.com', issuer.url);
  await writeFile(join(directory, 'oidc.toml'), rules);
  const [first, ...later] = blocksOf('teams', 'sh');
  const [addRoot, serve] = first!.replaceAll('\\\n', '').trim().split('\n');
  const bash = (code: string, server?: string) => {
    const cairn = `cairn() { '${cairnScript}' "$@" <<< '${password}'; }\n`;
    const env = {
      PATH: process.env.PATH,
      CAIRN_SERVER: server,
      XDG_CONFIG_HOME: directory,
      AWS_EC2_METADATA_DISABLED: 'true',
    };
    return run('bash', ['--norc', '-euc', cairn + code], [0], { cwd: directory, env });
  };
  await bash(addRoot!);
  const flags = serve!
    .split(/ +/)
    .slice(2)
    .map((flag) => flag.replace(/^\.\//, `${directory}/`));
  const server = await startCairnServer([...flags, '--workers', '1'], { ownProcess: true });
  onTestFinished(async () => void (await server.stop()));
  const { stdout } = await bash(later.join(''), server.url);
  expect(stdout).toContain('web/pr/*\tquota 10.0 GiB, falls back to web/main');
  const job = async (repository: string, event_name: string, ref: string) => {
    const CAIRN_TOKEN = await issuer.token('https://cairn.example.com', { repository, event_name, ref });
    return (await runCairn(['token', 'create'], { server: server.url, env: { CAIRN_TOKEN } })).stdout.trim();
  };
  return {
    url: server.url,
    main: await job('acme/web', 'push', 'refs/heads/main'),
    pullRequest: await job('acme/web', 'pull_request', 'refs/pull/7/merge'),
    mobile: /eyJ\S+/.exec(stdout)![0],
  };
}

type Tokens = Awaited<ReturnType<typeof followGuide>>;

/**
 * Builds from nothing, with `input` as the cache key. The output is what the file `undeclared` held, on which the key does
 * not depend: that is how a build poisons a cache.
 */
type Build = (token: string, namespace: string, input: string) => Promise<{ isHit: boolean; output: string }>;

async function play({ main, pullRequest, mobile }: Tokens, undeclared: string, build: Build): Promise<void> {
  const buildWith = async (content: string, ...args: Parameters<Build>) => {
    await writeFile(undeclared, content);
    return build(...args);
  };
  const [built, hit] = [false, true].map((isHit) => (output: string) => ({ isHit, output }));
  expect(await buildWith('good', main, 'web/main', 'merged')).toEqual(built!('good'));
  expect(await buildWith('poison', pullRequest, 'web/pr/7', 'merged')).toEqual(hit!('good'));
  expect(await buildWith('poison', pullRequest, 'web/pr/7', 'next')).toEqual(built!('poison'));
  expect(await buildWith('other', pullRequest, 'web/pr/7', 'next')).toEqual(hit!('poison'));
  // The pull request and the other team aim at the main branch's namespace.
  expect(await buildWith('poison', pullRequest, 'web/main', 'next')).toEqual(built!('poison'));
  expect(await buildWith('poison', mobile, 'web/main', 'next')).toEqual(built!('poison'));
  expect(await buildWith('mobile', mobile, 'web/main', 'merged')).toEqual(built!('mobile'));
  expect(await buildWith('mobile', mobile, 'mobile/main', 'next')).toEqual(built!('mobile'));
  expect(await buildWith('good', main, 'web/main', 'next')).toEqual(built!('good'));
  expect(await buildWith('other', mobile, 'mobile/main', 'next')).toEqual(hit!('mobile'));
}

describeWith('Bazel 9', 'Bazel from conda-forge', installed(bazelProgram), () => {
  it('cannot be poisoned by a pull request or by another team', async () => {
    const directory = await testDirectory();
    const tokens = await followGuide(directory);
    const undeclared = join(directory, 'undeclared');
    const program = (await run('sh', ['-c', 'command -v "$0"', bazelProgram])).stdout.trim();
    const bazel = await BazelWorkspace.create(program, join(directory, 'bazel'), [
      { name: 'app', script: `cat '${undeclared}' > "$0"` },
    ]);
    onTestFinished(() => bazel.close());
    await play(tokens, undeclared, async (token, namespace, salt) => {
      await bazel.clean();
      const log = await bazel.build({
        salt,
        flags: [...grpcCache(tokens.url, token), `--remote_instance_name=${namespace}`],
      });
      return { isHit: remoteHits(log) === 1, output: await readFile(bazel.outputOf('app'), 'utf8') };
    });
  });
});

describeWith('Turborepo', 'Linux on x64', (process.platform === 'linux' && process.arch === 'x64') || undefined, () => {
  it('cannot be poisoned by a pull request or by another team', async () => {
    const [directory, tools] = [await testDirectory(), await npmTools()];
    const tokens = await followGuide(directory);
    const undeclared = join(directory, 'undeclared');
    await play(tokens, undeclared, async (TURBO_TOKEN, TURBO_TEAM, input) => {
      const cwd = await testDirectory();
      const files = {
        'package.json': { name: 'web', packageManager: 'npm@10.0.0', scripts: { build: `cp '${undeclared}' out` } },
        'package-lock.json': { name: 'web', lockfileVersion: 3, packages: {} },
        'turbo.json': { tasks: { build: { outputs: ['out'] } } },
        in: input,
      };
      for (const [name, value] of Object.entries(files)) await writeFile(join(cwd, name), JSON.stringify(value));
      const quiet = {
        DO_NOT_TRACK: '1',
        TURBO_TELEMETRY_DISABLED: '1',
        TURBO_NO_UPDATE_NOTIFIER: '1',
        npm_config_update_notifier: 'false',
      };
      const env = { ...process.env, ...quiet, CI: 'true', TURBO_API: tokens.url, TURBO_TOKEN, TURBO_TEAM };
      const { stdout } = await run(join(tools, '.bin/turbo'), ['run', 'build'], [0], { cwd, env });
      return { isHit: stdout.includes('cache hit'), output: await readFile(join(cwd, 'out'), 'utf8') };
    });
  });
});

/** Sets namespaces up through the first server, and uses them through the last. */
async function share(urls: readonly string[]): Promise<void> {
  const [first, last] = [urls[0]!, urls.at(-1)!];
  await runCairn(['user', 'add', 'root', '--role', 'admin'], { server: first, input: `${password}\n` });
  const admin = async (...args: string[]) => {
    const { code, stdout, stderr } = await runCairn([...args, '--user', 'root'], {
      server: first,
      env: { CAIRN_PASSWORD: password },
    });
    expect(code, stderr).toBe(0);
    return stdout.trim();
  };
  await admin('namespace', 'set', 'web', '--quota', '10KiB');
  await admin('namespace', 'set', 'web/main', '--write-once');
  await admin('namespace', 'set', 'web/pr', '--fallback', 'web/main');
  await admin('namespace', 'set', 'open', '--public');
  const token = await admin('token', 'create', '--namespace', 'web');
  const [near, far, guest] = [
    new TeamCaller(first, token),
    new TeamCaller(last, token),
    new TeamCaller(last, undefined),
  ];
  onTestFinished(() => [near, far, guest].forEach((caller) => void caller.close()));
  // The last server applies the changes in order, so it has all once it has the last.
  await expect
    .poll(async () => [await guest.get('/cache/open/k'), await guest.get('/cache/web/k')])
    .toEqual([404, 401]);

  expect(await near.status('PUT /cache/web/main/k', 'first')).toBe(200);
  expect([await far.status('PUT /cache/web/main/k', 'second'), await far.get('/cache/web/pr/k')]).toEqual([
    409,
    'first',
  ]);
  expect(await far.status('PUT /cache/mobile/k', 'x')).toBe(403);
  const putFile = (caller: TeamCaller, name: string) =>
    caller.status('POST /api/v1/files', formOf({ name, content: Buffer.alloc(6000, name) }), formHeaders);
  expect([await putFile(near, 'web/a'), await putFile(near, 'web/b')]).toEqual([200, 507]);
  const { url } = await (await near.client.access()).createLink({ file: 'web/a' }, 600);
  expect(await guest.get(new URL(url).pathname)).toHaveLength(6000);
  await near.http('PUT /cache/web/pr/large', 'x'.repeat(5000));
  await expect.poll(() => far.get('/cache/web/pr/large')).toBe(404);
}

it('namespaces hold on every node of a cluster', async () => {
  const cluster = await RaftProcesses.start(await testDirectory(), 3, {
    flags: ['--gateway', 'http', '--workers', '1'],
  });
  onTestFinished(async () => void (await cluster.stop()));
  await share(cluster.urls);
});

describeWith('on a bucket', 'weed', weedProgram, (weed) => {
  it('namespaces hold', async () => {
    const bucket = await startSeaweed(weed);
    onTestFinished(() => bucket.stop());
    const flags = ['--data', await testDirectory(), '--store', 's3://cairn/teams', '--gateway', 'http'];
    const server = await startCairnServer(flags, { ownProcess: true, env: bucket.variables });
    onTestFinished(async () => void (await server.stop()));
    await share([server.url]);
  });
});
