// What SIGHUP does to `cairn serve`.

import { once } from 'node:events';
import { type AddressInfo, createServer } from 'node:net';
import { expect, it, onTestFinished } from 'vitest';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { useAuthority } from '../../support/network/certificates.js';
import { freePorts } from '../../support/network/free-ports.js';
import { finished, spawnCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { testDirectory } from '../../support/servers/tiers.js';

const authority = useAuthority();

it('a server that has nothing to reload survives it', async () => {
  const server = await startCairnServer(['--data', await testDirectory()], { ownProcess: true });
  server.child.kill('SIGHUP');
  expect(await server.stop()).toBe(exitCodes.ok);
});

it('a node that still waits for its peers survives it', async () => {
  const other = createServer((socket) => socket.destroy());
  onTestFinished(() => void other.close());
  await once(other.listen(0, '127.0.0.1'), 'listening');
  const own = `127.0.0.1:${(await freePorts(1))[0]}`;
  const { cert, key } = authority.issue('a/OU=node');
  const child = spawnCairn([
    ...['serve', '--data', await testDirectory(), '--listen', '127.0.0.1:0', '--workers', '0'],
    ...['--meta', 'raft', '--node-id', 'a', '--peer-listen', own],
    ...['--peers', `a=${own},b=127.0.0.1:${(other.address() as AddressInfo).port}`],
    ...['--peer-tls-cert', cert, '--peer-tls-key', key, '--peer-tls-ca', authority.ca],
  ]);
  onTestFinished(() => void child.kill('SIGKILL'));
  const ended = finished(child);
  await once(other, 'connection');
  child.kill('SIGHUP');
  child.kill('SIGTERM');
  expect(await ended).toMatchObject({ code: exitCodes.ok, stdout: '' });
});
