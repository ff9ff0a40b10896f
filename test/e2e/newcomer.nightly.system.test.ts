// A new user's first ten minutes, in the order of the README: each command and its terminal output.

import { spawnSync } from 'node:child_process';
import { cp, mkdtemp, rm, symlink } from 'node:fs/promises';
import { createServer, type Server } from 'node:http';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { freePorts } from '../support/network/free-ports.js';
import { ShellTerminal, terminalProgram } from '../support/processes/shell-terminal.js';
import { projectRoot } from '../support/runner/project-root.js';
import { describeWith } from '../support/runner/shared.js';

/** A wildcard in expected output. It matches within one line. */
const some = '…';

function screenful(text: string): RegExp {
  return new RegExp(`^\\s*${text.trim().split(some).map(RegExp.escape).join('[^\\n]+')}\\s*$`);
}

const license = 'blake3:3833fc3c91a379ff509b431db1f7fd40dea69a6614249f420ec62398957087b1';
const first = 'blake3:1770073e237993293492862d9168356b43b5de10db3c289b3fd63ea27dbdf051';

describeWith('a new user', 'script of util-linux', terminalProgram, () => {
  let checkout: string;
  let webServer: Server;
  let server: ShellTerminal;
  let person: ShellTerminal;
  let taken: number;
  let free: number;

  beforeAll(async () => {
    checkout = await mkdtemp(join(tmpdir(), 'cairn-newcomer-'));
    // Recreates the result of `npm ci`. Packages are linked where possible, so that the build counts as up to date.
    const files = ['package.json', 'tsconfig.json', 'tsconfig.build.json', 'README.md', 'LICENSE'];
    const options = { recursive: true, preserveTimestamps: true };
    for (const part of ['bin', 'dist', 'dist-tools', 'docs', 'src', 'tools', ...files]) {
      await cp(join(projectRoot, part), join(checkout, part), options);
    }
    const packages = [join(projectRoot, 'node_modules'), join(checkout, 'node_modules')] as const;
    if (spawnSync('cp', ['-al', ...packages]).status !== 0) {
      await rm(packages[1], { recursive: true, force: true });
      await symlink(...packages);
    }
    [taken, free] = (await freePorts(2)) as [number, number];
    webServer = createServer((_, reply) => reply.end('<h1>Something else</h1>')).listen(taken, '127.0.0.1');
    const env = {
      PATH: `${dirname(process.execPath)}:${process.env.PATH}`,
      HOME: checkout,
      NO_UPDATE_NOTIFIER: '1',
      AWS_EC2_METADATA_DISABLED: 'true',
    };
    server = new ShellTerminal(checkout, env);
    person = new ShellTerminal(checkout, env);
  });

  afterAll(async () => {
    await server.close();
    await person.close();
    webServer.close();
    await rm(checkout, { recursive: true });
  });

  async function sees(line: string, text: string): Promise<void> {
    expect(await person.type(line), line).toMatch(screenful(text));
  }

  it('learns that a port is in use, and chooses another', async () => {
    const refused = await server.type(`npm start -- --listen 127.0.0.1:${taken}`);
    expect(refused).toContain(
      `cairn: port ${taken} on 127.0.0.1 is already in use: stop the other server, or choose another port, for example --listen 127.0.0.1:${taken + 1}`,
    );
    const listening = await server.type(`npm start -- --listen 127.0.0.1:${free}`, '/blobs');
    expect(listening).toMatch(
      screenful(`
> cairn@${some}
> npm run --silent build && exec node bin/cairn serve --listen 127.0.0.1:${free}

listening on http://127.0.0.1:${free}
The data directory is /${some}/cairn-data
Try, from another terminal:
  bin/cairn put README.md --server http://127.0.0.1:${free}
  bin/cairn ls --server http://127.0.0.1:${free}
  curl --data-binary @README.md http://127.0.0.1:${free}/blobs
Or open http://127.0.0.1:${free} in a browser.`),
    );
  });

  it('finds the server', async () => {
    await sees(`export CAIRN_SERVER=http://127.0.0.1:${taken}`, '');
    await sees(
      'bin/cairn put LICENSE',
      `cairn: 127.0.0.1:${taken} responded, but is not a Cairn server (HTTP 200): is the address correct?`,
    );
    await sees(`export CAIRN_SERVER=http://127.0.0.1:${free}`, '');
    await sees(
      'bin/cairn status',
      `
server  http://127.0.0.1:${free}, version ${some}
you     anonymous: the server has no accounts
stored  0 blobs of 0 B, 0 files, ${some} free
all is well`,
    );
  });

  it('stores a file and reads a part of it', async () => {
    await sees(
      'bin/cairn put LICENSE',
      `
${license} 11357 LICENSE
put 1 file: 1 uploaded (11.1 KiB), 0 already there, in ${some} s`,
    );
    await sees('bin/cairn ls', `DIGEST${some}SIZE\n${license}  11357`);
    await sees('bin/cairn get 3833fc3c --range 33:14', 'Apache License');
  });

  it('keeps a directory under a name', async () => {
    await sees('mkdir lists && echo eggs > lists/shopping && echo call home > lists/today', '');
    await sees(
      'bin/cairn sync lists --name lists',
      `
sync 2 files (15 B): 3 blobs missing, 3 uploaded (112 B), in ${some} s, as lists@1
${first}`,
    );
    await sees('echo milk >> lists/shopping', '');
    await sees(
      'bin/cairn sync lists --name lists',
      `
sync 2 files (20 B): 2 blobs missing, 2 uploaded (107 B), in ${some} s, as lists@2
blake3:e62340e9${some}`,
    );
    await sees('bin/cairn trees', `NAME${some}DIGEST\nlists@2${some}`);
    await sees(
      'bin/cairn ls lists',
      `
MODE  SIZE  DIGEST${some}PATH
-rw-  10    blake3:c0a03efc${some} shopping
-rw-  10    blake3:a43b1b78${some} today`,
    );
    await sees('bin/cairn diff lists@1 lists', 'M shopping');
    await sees(
      'bin/cairn checkout lists@1 before',
      `checked out 2 entries: 2 written (15 B), 0 unchanged, in ${some} s`,
    );
    await sees('cat before/shopping', 'eggs');
  });

  it('creates an account, which is then required', async () => {
    expect(await person.type('bin/cairn user add me --role admin', 'New password of me:')).toBe('New password of me:');
    expect(await person.reply('correct horse', 'Once more:')).toBe('Once more:');
    expect(await person.reply('correct horse')).toMatch(screenful(`NAME  RIGHTS${some}\nme    admin ${some}`));
    await sees(
      'bin/cairn ls lists',
      `cairn: this server requires credentials; log in with "bin/cairn login", or pass --user, --token or $CAIRN_TOKEN`,
    );
    await sees(
      'CAIRN_TOKEN=wrong bin/cairn ls lists',
      `cairn: the token is invalid; the token comes from $CAIRN_TOKEN: unset it and log in with "bin/cairn login", ${some}`,
    );
    expect(await person.type('bin/cairn login', 'Account:')).toBe('Account:');
    expect(await person.reply('me', 'Password of me:')).toBe('Password of me:');
    const loggedIn = await person.reply('correct horse');
    expect(loggedIn).toMatch(screenful(`logged in to http://127.0.0.1:${free} as me until ${some}`));
    await sees('bin/cairn ls lists@1 today', `MODE${some}\n-rw-  10    blake3:a43b1b78${some} today`);
    await sees(
      'bin/cairn status',
      `
server  http://127.0.0.1:${free}, version ${some}
you     me: ${some}
stored  ${some} blobs of ${some}
all is well`,
    );
  });
});
