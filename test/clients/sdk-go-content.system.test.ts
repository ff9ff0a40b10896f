// The Go client's blobs and trees, from a module outside the checkout, against a server with accounts.

import { cp, mkdir, mkdtemp, rm, stat, symlink, utimes, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { password } from '../support/accounts.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/cairn-process.js';
import { projectRoot } from '../support/project-root.js';
import { seededRandom } from '../support/random.js';
import { describeWith } from '../support/shared.js';
import { clientsDirectory, installed, run } from './toolchains.js';

describeWith('the Go package cas', 'go', installed('go'), () => {
  let cwd: string;
  let server: CairnServerProcess;

  async function execute(program: string, ...args: string[]): Promise<string> {
    const env = { ...process.env, CAIRN_SERVER: server.url, CAIRN_PASSWORD: password };
    return (await run(program, args, [0], { cwd, env })).stdout;
  }

  async function cairn(...args: string[]): Promise<string> {
    const env = { CAIRN_PASSWORD: password, XDG_CACHE_HOME: join(cwd, 'cache') };
    const { code, stdout, stderr } = await runCairn([...args, '--user', 'root'], { server: server.url, cwd, env });
    expect(code, stderr).toBe(0);
    return stdout;
  }

  beforeAll(async () => {
    cwd = await mkdtemp(join(tmpdir(), 'cairn-go-'));
    const data = ['--data', join(cwd, 'data')];
    for (const [name, role] of Object.entries({ root: 'admin', ann: 'reader' })) {
      const { code, stderr } = await runCairn(['user', 'add', name, '--role', role, ...data], {
        input: `${password}\n`,
      });
      expect(code, stderr).toBe(0);
    }
    server = await startCairnServer([...data, '--transport-tokens', 'required']);
    await cp(join(clientsDirectory, 'go-content'), cwd, { recursive: true });
    await execute('go', 'mod', 'edit', '-replace', `github.com/lumeofs/lumeofs-go-sdk=${join(projectRoot, 'sdk/go')}`);
  });

  afterAll(async () => {
    await server?.stop();
    await rm(cwd, { recursive: true });
  });

  it('exchanges directories with the command', async () => {
    await execute('go', 'build', '-o', 'program', '.');
    const source = (path: string) => join(cwd, 'source', path);
    for (const folder of ['many', 'empty/inner', '文档']) await mkdir(source(folder), { recursive: true });
    for (let i = 0; i < 200; i++) await writeFile(source(`many/${i}`), 'x'.repeat(i % 150));
    await writeFile(source('many-bytes'), seededRandom(1).bytes(1_500_000), { mode: 0o755 });
    await writeFile(source('文档/𝒳 \\é'), 'text', { mode: 0o444 });
    await symlink('../many/7', source('文档/link'));

    const digest = await execute('./program', 'sync', 'from-go', 'source');
    await cairn('checkout', 'from-go', 'first');
    await execute('diff', '-r', '--no-dereference', 'source', 'first');
    expect(await cairn('sync', 'source')).toBe(digest);

    await writeFile(source('added'), seededRandom(2).bytes(300_000));
    await utimes(source('added'), 1000, 1000);
    await cairn('sync', 'source', '--name', 'from-command', '--times');
    await execute('./program', 'checkout', 'from-command', 'second');
    await execute('diff', '-r', '--no-dereference', 'source', 'second');
    expect(await cairn('sync', 'second')).toBe(await cairn('sync', 'source'));
    expect((await stat(join(cwd, 'second/added'))).mtimeMs).toBe(1_000_000);
  });

  it('passes the tests that need a server', async () => {
    expect(await execute('go', 'test', '-count=1', '-v', '.')).toContain('PASS: TestSmallEditsSendLittle');
  });
});
