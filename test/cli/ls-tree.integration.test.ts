import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { formatHash } from '../../src/base/digest.js';
import { exitCodes } from '../../src/cli/terminal/exit-codes.js';
import { type CairnClient, connect } from '../../src/client/client.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { uploadTree } from '../support/content/upload-tree.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const directory = suiteDirectory('ls');
let server: CairnServerProcess;
let client: CairnClient;
let tree: string;

beforeAll(async () => {
  server = await startCairnServer(['--data', directory]);
  client = connect(server.url);
  tree = await uploadTree(client, {
    'a/run': { content: 'run', executable: true },
    'a/set': { content: 'set', readonly: true },
    'a-b': 'beside',
    'hole/in': { directory: true },
    link: { link: 'a/run' },
    'new\nline': '',
  });
});

afterAll(async () => {
  client.close();
  await server.stop();
});

const ls = (args: readonly string[]) => runCairn(['ls', ...args], { server: server.url });
const name = (text: string) => formatHash(digestBlob(Buffer.from(text)).hash);

describe('ls of a tree', () => {
  it('prints its entries in order of path', async () => {
    const { code, stdout, stderr } = await ls([tree]);
    expect({ code, stderr }).toEqual({ code: exitCodes.ok, stderr: '' });
    expect(stdout.trimEnd().split('\n')).toEqual([
      `-rw- 6 ${name('beside')} a-b`,
      `-rwx 3 ${name('run')} a/run`,
      `-r-- 3 ${name('set')} a/set`,
      'd--- - - hole/in',
      'l--- - - link -> a/run',
      `-rw- 0 ${name('')} "new\\nline"`,
    ]);
  });

  it('prints what is at a path or below it', async () => {
    const paths = async (path: string) =>
      (await ls([tree, path])).stdout
        .trimEnd()
        .split('\n')
        .map((line) => line.split(' ')[3]);
    expect(await paths('a')).toEqual(['a/run', 'a/set']);
    expect(await paths('a/')).toEqual(['a/run', 'a/set']);
    expect(await paths('a/set')).toEqual(['a/set']);
    expect((await ls([tree, 'b'])).code).toBe(exitCodes.notFound);
    expect((await ls([tree.replace(/^../, '00')])).code).toBe(exitCodes.notFound);
  });

  it('prints recorded times with --times', async () => {
    const dated = await uploadTree(client, {
      a: { content: 'a', modifiedAt: -1 },
      b: 'b',
      c: { link: 'a' },
      d: { directory: true },
    });
    expect((await ls([dated, '--times'])).stdout.trimEnd().split('\n')).toEqual([
      `-rw- 1 ${name('a')} 1969-12-31T23:59:59.999Z a`,
      `-rw- 1 ${name('b')} - b`,
      'l--- - - - c -> a',
      'd--- - - - d',
    ]);
    expect((await ls([dated])).stdout).toContain(`-rw- 1 ${name('a')} a\n`);
    expect(JSON.parse((await ls([dated, 'a', '--json'])).stdout)).toMatchObject({
      modifiedAt: '1969-12-31T23:59:59.999Z',
    });
    expect(await ls(['--times'])).toMatchObject({ code: exitCodes.usage, stdout: '' });
  });

  it('prints JSON', async () => {
    const { stdout } = await ls([tree, '--json']);
    const items = stdout
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(items).toHaveLength(6);
    expect(items[1]).toEqual({
      kind: 'file',
      path: 'a/run',
      digest: name('run'),
      size: 3,
      executable: true,
      readonly: false,
    });
    expect(items[3]).toEqual({ kind: 'directory', path: 'hole/in' });
    expect(items[4]).toEqual({ kind: 'symlink', path: 'link', target: 'a/run' });
  });
});
