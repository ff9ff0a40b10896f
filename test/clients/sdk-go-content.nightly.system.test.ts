// The Go client's blobs and trees, from a module outside the checkout, against a server with accounts.

import { cp, mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { password } from '../support/access/accounts.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { projectRoot } from '../support/runner/project-root.js';
import { describeWith } from '../support/runner/shared.js';
import { clientsDirectory, installed, run } from './toolchains.js';

describeWith('the Go package cairn', 'go', installed('go'), () => {
  let cwd: string;
  let server: CairnServerProcess;
  let writeToken: string;

  async function execute(program: string, ...args: string[]): Promise<string> {
    const env = { ...process.env, CAIRN_SERVER: server.url, CAIRN_PASSWORD: password, WRITE_TOKEN: writeToken };
    return (await run(program, args, [0], { cwd, env })).stdout;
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
    const token = await runCairn(['token', 'create', '--account', 'root', '--allow', 'write', ...data]);
    writeToken = token.stdout.trim();
    server = await startCairnServer([...data, '--transport-tokens', 'required']);
    await cp(join(clientsDirectory, 'go-content'), cwd, { recursive: true });
    await cp(join(projectRoot, 'sdk/checkout-cases.json'), join(cwd, 'checkout-cases.json'));
    await execute('go', 'mod', 'edit', '-replace', `github.com/lumeofs/lumeofs-go-sdk=${join(projectRoot, 'sdk/go')}`);
  });

  afterAll(async () => {
    await server?.stop();
    await rm(cwd, { recursive: true });
  });

  it('passes the tests that need a server', async () => {
    expect(await execute('go', 'test', '-count=1', '-v', '.')).toContain('PASS: TestSmallEditsSendLittle');
  });
});
