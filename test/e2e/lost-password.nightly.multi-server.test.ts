// The procedure of docs/operating/accounts.md for a cluster without TLS. `pages.*` follows the one with TLS.

import { expect, it, onTestFinished } from 'vitest';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { useAuthority } from '../support/network/certificates.js';
import { runCairn } from '../support/processes/cairn-process.js';
import { testDirectory } from '../support/servers/tiers.js';

const authority = useAuthority();

it("sets the only admin's password through one node that has TLS meanwhile", async () => {
  const group = await RaftProcesses.start(await testDirectory(), 3);
  onTestFinished(() => group.stop());
  const [name, other] = group.names as [string, string];
  const succeed = async (args: string[], node: string, input: string) => {
    const { code, stderr } = await runCairn(args, { server: group.urlOf(node), input });
    expect(code, stderr).toBe(0);
  };
  await succeed(['user', 'add', 'root', '--role', 'admin'], name, 'a forgotten password');

  const { ca, server } = authority;
  const { cert, key } = authority.issue('operator');
  await group.kill(name, 'SIGTERM');
  const tls = ['--tls-cert', server.cert, '--tls-key', server.key];
  await group.start(name, [...tls, '--tls-client-ca', ca, '--tls-client-account', 'root']);
  await succeed(['user', 'passwd', 'root', '--ca', ca, '--cert', cert, '--key', key], name, 'the new password');
  await group.kill(name, 'SIGTERM');
  await group.start(name);
  for (const node of [name, other]) {
    const options = { server: group.urlOf(node), env: { CAIRN_PASSWORD: 'the new password' } };
    await expect.poll(() => runCairn(['user', 'list', '--user', 'root'], options)).toMatchObject({ code: 0 });
  }
});
