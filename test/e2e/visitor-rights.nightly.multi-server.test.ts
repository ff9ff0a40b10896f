// Upload links, stable links and short tokens in a cluster, in which one node still runs the last release.

import { expect, it, onTestFinished } from 'vitest';
import { mib } from '../../src/base/units.js';
import { connect, type LinkTarget, uploadToLink } from '../../src/client/client.js';
import { password } from '../support/access/accounts.js';
import { TeamCaller } from '../support/access/teams.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { compileRelease, findRelease } from '../support/releases/released-program.js';
import { describeWith } from '../support/runner/shared.js';
import { testDirectory } from '../support/servers/tiers.js';
import { seededRandom } from '../support/simulation/random.js';

describeWith('a cluster in a rolling upgrade', 'the git history', findRelease('0.11.0'), (release) => {
  it('honors old and new links and tokens, grants no more than they name, and ends them with their parent', async () => {
    const group = await RaftProcesses.start(await testDirectory(), 3, {
      program: await compileRelease(release),
      flags: ['--workers', '1'],
    });
    onTestFinished(async () => void (await group.stop()));
    const [first, second, old] = group.urls as [string, string, string];
    group.program = undefined;
    for (const name of group.names.slice(0, 2)) {
      await group.kill(name, 'SIGTERM');
      await group.start(name);
      await group.settled();
    }
    const at = (url: string, token?: string) => {
      const caller = new TeamCaller(url, token);
      onTestFinished(() => caller.close());
      return caller;
    };
    await runCairn(['user', 'add', 'root', '--role', 'admin'], { server: old, input: `${password}\n` });
    const root = connect(old, { user: 'root', password });
    onTestFinished(() => root.close());
    const backend = await (await root.accounts()).createToken({ grants: [{ namespace: 'users' }] });
    const sign = async (url: string, target: LinkTarget) =>
      new URL((await (await at(url, backend.token).client.access()).createLink(target)).url).pathname;
    const mint = async (url: string) => {
      const accounts = await at(url, backend.token).client.accounts();
      return (await accounts.createToken({ grants: [{ namespace: 'users/a', operations: ['read'] }], seconds: 3600 }))
        .token;
    };
    const file = 'users/a/page';
    for (const name of [file, 'users/b/page'])
      await (await root.files()).upload(name, name, { contentType: 'text/html' });
    const [links, tokens] = [[await sign(old, { file })], [await mint(old)]];

    const stable = { file, inline: true, stableSeconds: 86_400 };
    await expect.poll(async () => (await sign(first, stable)) === (await sign(second, stable))).toBe(true);
    links.push(await sign(first, stable), await sign(first, { file, downloadAs: 'a.html' }));
    tokens.push(await mint(first));
    for (const url of [first, second, old]) {
      for (const link of links)
        expect([await at(url).get(link), await at(url).status(`PUT ${link}`, 'x')]).toEqual([file, 403]);
      for (const visitor of tokens.map((token) => at(url, token))) {
        const outcomes = [
          visitor.get(`/files/${file}`),
          visitor.get('/files/users/b/page'),
          visitor.status('POST /api/v1/uploads', { file_name: file, file_size: 1 }),
        ];
        expect(await Promise.all(outcomes)).toEqual([file, 403, 403]);
      }
    }

    const target = { uploadFile: 'users/a/photo', bytesMax: 2 * mib };
    await (await root.files()).checkQuota(file, 1);
    const upload = await sign(first, target);
    expect(await at(old, upload.split('/').at(-1)).get(`/files/${file}`)).toBe(401);
    const content = Buffer.from(seededRandom(1).bytes(2 * mib));
    expect(await at(second).status(`POST ${upload}/session`, { file_size: 2 * mib + 1 })).toBe(413);
    await at(first).http(`POST ${upload}/session`, { file_size: 2 * mib });
    await at(first).http(`PUT ${upload}/session?offset=0`, content.subarray(0, mib));
    const progress: number[] = [];
    await uploadToLink(second + upload, content, { onProgress: (bytes) => progress.push(bytes) });
    expect([progress[0], content.equals(await (await root.files()).download(target.uploadFile))]).toEqual([mib, true]);

    await (await root.accounts()).revokeToken('root', backend.id);
    for (const url of [first, second, old]) {
      for (const token of tokens) await expect.poll(() => at(url, token).get(`/files/${file}`)).toBe(401);
      for (const link of [...links, `${upload}/session`]) expect(await at(url).get(link)).toBe(403);
    }
  });
});
