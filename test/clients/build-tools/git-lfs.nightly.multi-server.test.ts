// The real git-lfs against a server with accounts, with tokens as passwords.

import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { lfsLocksPageCountMax } from '../../../src/api/gateway/git-lfs/lock-routes.js';
import { connect } from '../../../src/client/connect.js';
import { password } from '../../support/access/accounts.js';
import { RaftProcesses } from '../../support/cluster/raft-processes.js';
import { describeWith } from '../../support/runner/shared.js';
import { startTestServer } from '../../support/servers/tiers.js';
import { installed } from '../toolchains.js';
import { createTokens, openWorkbench, type Workbench } from './workbench.js';

describeWith('git-lfs', 'git-lfs', installed('git-lfs'), () => {
  let bench: Workbench;
  beforeAll(async () => {
    bench = await openWorkbench();
  });
  afterAll(() => bench.close());

  /** A repository in which `ci` has pushed `a.psd`. */
  async function repository(name: string, { url, tokens }: Pick<Workbench, 'url' | 'tokens'> = bench) {
    const origin = await bench.workspace();
    await origin.run('git', ['init', '-q', '--bare', '-b', 'main', '.']);
    const clone = async (account: keyof Workbench['tokens']) => {
      const home = await bench.workspace({
        '.gitconfig': `[user]\nname = ${account}\nemail = a@example.org\n[credential]\nhelper = store\n[lfs]\nurl = ${url}/lfs/${name}\nlocksverify = true\n`,
        '.git-credentials': `http://token:${tokens[account]}@${new URL(url).host}\n`,
      });
      const place = await bench.workspace();
      const env = { HOME: home.path, XDG_CONFIG_HOME: home.path, GIT_TERMINAL_PROMPT: '0' };
      const git = (...args: string[]) => place.run('git', args, env);
      await git('lfs', 'install', '--skip-repo');
      await git('clone', '-q', origin.path, '.');
      await git('lfs', 'install', '--local');
      return {
        git,
        fails: (...args: string[]) => place.run('git', args, env, [1, 2]),
        read: () => readFile(join(place.path, 'a.psd'), 'utf8'),
        async commit(content: string) {
          await writeFile(join(place.path, 'a.psd'), content);
          await git('add', '.');
          await git('commit', '-q', '-m', content);
        },
      };
    };
    const ci = await clone('ci');
    await ci.git('lfs', 'track', '*.psd');
    await ci.commit('first');
    await ci.git('push', '-q', 'origin', 'HEAD:main');
    return { ci, clone };
  }

  it('lets a writer push, and a reader only fetch', async () => {
    const developer = await (await repository('team/objects')).clone('developer');
    expect(await developer.read()).toBe('first');
    await developer.commit('second');
    expect(await developer.fails('push')).toContain('lacks the "write" permission');
    expect(await developer.fails('lfs', 'lock', 'a.psd')).toContain('lacks the "write" permission');
  });

  it('keeps others from pushing a locked file until it is unlocked', async () => {
    const { ci, clone } = await repository('team/locks');
    const [artist, developer] = [await clone('artist'), await clone('developer')];
    await ci.git('lfs', 'lock', 'a.psd');
    expect(await developer.git('lfs', 'locks')).toMatch(/^a\.psd\s+ci\s+ID:/);
    expect(await artist.fails('lfs', 'lock', 'a.psd')).toContain('is locked by "ci"');
    expect(await artist.fails('lfs', 'unlock', 'a.psd')).toContain('--force');
    await artist.commit('second');
    expect(await artist.fails('push')).toContain('Unable to push locked files');
    await artist.git('lfs', 'unlock', '--force', 'a.psd');
    await artist.git('lfs', 'lock', 'a.psd');
    expect(await artist.git('push')).toContain('Consider unlocking your own locked files');
    await artist.git('lfs', 'unlock', 'a.psd');
    expect(await developer.git('lfs', 'locks')).toBe('');
    await developer.git('pull', '-q');
    expect(await developer.read()).toBe('second');
  });

  it('recognizes its own lock from a fresh clone of a public repository', async () => {
    const admin = connect(bench.url, { user: 'root', password });
    await (await admin.access()).setNamespace({ namespace: 'open', isPublic: true }).finally(() => admin.close());
    const { ci, clone } = await repository('open/art');
    await ci.git('lfs', 'lock', 'a.psd');
    const fresh = await clone('ci');
    await fresh.commit('second');
    expect(await fresh.git('push')).toContain('Consider unlocking your own locked files');
  });

  it('reports a lock from before the server had accounts', async () => {
    const { url, status } = await startTestServer({ gateways: ['lfs'] });
    const headers = { 'content-type': 'application/vnd.git-lfs+json' };
    expect(await status('/lfs/art/locks', { method: 'POST', headers, body: '{"path":"a.psd"}' })).toBe(201);
    await expect(repository('art', { url, tokens: await createTokens(url) })).rejects.toThrow('a.psd - (no account)');
  });

  it('lists and verifies more locks than fit in a page', async () => {
    const { ci } = await repository('team/pages');
    const count = lfsLocksPageCountMax + 1;
    const headers = { authorization: `Bearer ${bench.tokens.artist}`, 'content-type': 'application/vnd.git-lfs+json' };
    const lockEach = async (first: number) => {
      for (let index = first; index < count; index += 16) {
        const body = JSON.stringify({ path: `${index}.psd` });
        await (await fetch(`${bench.url}/lfs/team/pages/locks`, { method: 'POST', headers, body })).text();
      }
    };
    await Promise.all(Array.from({ length: 16 }, (_, first) => lockEach(first)));
    expect(JSON.parse(await ci.git('lfs', 'locks', '--json'))).toHaveLength(count);
    expect(JSON.parse(await ci.git('lfs', 'locks', '--verify', '--json')).theirs).toHaveLength(count);
  });

  it('finds a lock at another node after the node that granted it is killed', async () => {
    const place = await bench.workspace({ 'a.psd': 'first' });
    const cluster = await RaftProcesses.start(join(place.path, 'cluster'), 3, { flags: ['--gateway', 'lfs'] });
    try {
      const [first, second] = cluster.names as [string, string];
      const lockAt = (node: string, codes: number[]) =>
        place.run(
          'git',
          ['-c', `lfs.url=${cluster.urlOf(node)}/lfs/art`, 'lfs', 'lock', 'a.psd'],
          { HOME: place.path },
          codes,
        );
      await place.run('git', ['init', '-q', '.']);
      await lockAt(first, [0]);
      await cluster.kill(first);
      const locks = async () => (await fetch(`${cluster.urlOf(second)}/lfs/art/locks`)).text();
      await expect.poll(locks, { interval: 500 }).toContain('a.psd');
      expect(await lockAt(second, [2])).toContain('"a.psd" is locked');
    } finally {
      await cluster.stop();
    }
  });
});
