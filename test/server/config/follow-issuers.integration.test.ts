import { writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { signingKey } from '../../support/access/signing-key.js';
import { TeamCaller } from '../../support/access/teams.js';
import { runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { directoryWithAccounts, testDirectory } from '../../support/servers/tiers.js';

it('applies changed rules to running jobs, and keeps the old ones while the file is invalid', async () => {
  const [{ data, root }, directory, { jwk, sign }] = [
    await directoryWithAccounts(),
    await testDirectory(),
    signingKey(),
  ];
  const file = join(directory, 'oidc.toml');
  const rulesFor = (...teams: string[]) =>
    '[[issuer]]\nurl = "test"\naudience = "cairn"\njwks = "keys.json"\n' +
    teams.map((team) => `[[issuer.rule]]\nclaims.team = "${team}"\ngrants.${team} = "read"\n`).join('');
  await writeFile(join(directory, 'keys.json'), JSON.stringify({ keys: [jwk] }));
  await writeFile(file, rulesFor('kept', 'removed'));
  const server = await startCairnServer(['--data', data, '--oidc', file, '--workers', '1'], { ownProcess: true });
  onTestFinished(async () => void (await server.stop()));
  const as = (token?: string) => {
    const caller = new TeamCaller(server.url, token);
    onTestFinished(() => caller.close());
    return caller;
  };
  const { digest } = await as(root).client.put('x');
  const path = `/blobs/${Buffer.from(digest.hash).toString('hex')}`;
  const startJob = async (team: string) => {
    const direct = as(await sign({ team }));
    const exchanged = as((await (await direct.client.accounts()).createToken({})).token);
    const { url } = await (await exchanged.client.access()).createLink({ blob: digest.hash }, 600);
    return () => Promise.all([direct.get(path), exchanged.get(path), as().get(new URL(url).pathname)]);
  };
  const reload = async (text: string) => {
    await writeFile(file, text);
    server.child.kill('SIGHUP');
  };
  const status = async () => (await runCairn(['status', '--json', '--token', root], { server: server.url })).stdout;
  const [kept, removed] = [await startJob('kept'), await startJob('removed')];

  await reload('[[issuer]]');
  await expect.poll(status).toContain('oidc_file_invalid');
  expect(await removed()).toEqual(['x', 'x', 'x']);

  await reload(rulesFor('added', 'kept'));
  await expect.poll(removed).toEqual([401, 401, 403]);
  expect(await kept()).toEqual(['x', 'x', 'x']);
  await startJob('added');
  await expect.poll(status).not.toContain('oidc_file_invalid');
});
