// Runs the commands and programs in the Markdown files as they are written, except for ports and directories. A fenced block without
// a language is a shell example, and must be run by a test here. The tests share one server, and run in order.

import { execFile, spawn } from 'node:child_process';
import { createHash } from 'node:crypto';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { copyFile, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { createInterface } from 'node:readline';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { browserProgram, servePage, whileOpen } from '../support/browser/browser.js';
import { useAuthority } from '../support/network/certificates.js';
import { freePorts } from '../support/network/free-ports.js';
import { cairnScript, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { findProgram } from '../support/runner/find-program.js';
import { projectRoot } from '../support/runner/project-root.js';
import { describeWith } from '../support/runner/shared.js';
import { projectFiles, readProjectFile } from '../support/runner/source-tree.js';

const defaultUrl = 'http://127.0.0.1:9000';
const password = 'correct horse';
/** Shell code that makes `cairn` read the password from standard input, unless it reads a blob from there. */
const withPassword = `cairn() { if [ "$1" = put ]; then command cairn "$@"; else command cairn "$@" <<< '${password}'; fi; }\n`;
const linuxOpenssl = process.platform === 'linux' ? findProgram('openssl') : undefined;
const curl = process.env.PATH?.split(delimiter).find((folder) => existsSync(join(folder, 'curl')));
const pages = projectFiles().filter((path) => path.endsWith('.md'));

interface Example {
  readonly page: string;
  /** Empty for a shell example. */
  readonly language: string;
  readonly code: string;
}

const examples: readonly Example[] = pages.flatMap((page) =>
  [...readProjectFile(page).matchAll(/^```(\w*)\n([\s\S]*?)^```$/gm)].map(([, language, code]) => ({
    page,
    language: language!,
    code: code!,
  })),
);
const tried = new Set<Example>();

/** Returns the page's first example that contains `text`, and records it as run. */
function exampleWith(text: string, page: string): string {
  const example = examples.find((each) => each.page === page && each.code.includes(text));
  if (example === undefined) throw new Error(`${page} has no example with ${text}`);
  tried.add(example);
  return example.code;
}

describeWith('the examples of the manual', 'curl', curl, () => {
  const authority = useAuthority();
  let directory: string;
  let store: string;
  let server: Servers;
  let url: string;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'cairn-pages-'));
    store = join(directory, 'store');
    await mkdir(join(directory, 'bin'));
    await symlink(cairnScript, join(directory, 'bin/cairn'));
    server = await startStore();
    url = server.urls[0]!;
  });

  afterAll(async () => {
    await server.stop();
    await rm(directory, { recursive: true, force: true });
    // README syncs this folder of the project.
    await rm(join(projectRoot, 'docs/.cairn'), { recursive: true, force: true });
  });

  function environment(server: string): NodeJS.ProcessEnv {
    const env = Object.entries(process.env).filter(([name]) => !name.startsWith('CAIRN_'));
    return {
      ...Object.fromEntries(env),
      PATH: `${join(directory, 'bin')}${delimiter}${process.env.PATH}`,
      CAIRN_SERVER: server,
      CAIRN_CA: authority.ca,
      CURL_CA_BUNDLE: authority.ca,
      TMPDIR: directory,
      XDG_CACHE_HOME: join(directory, 'cache'),
      XDG_CONFIG_HOME: join(directory, 'config'),
    };
  }

  async function run(program: string, args: readonly string[], code: string, server = url): Promise<string> {
    const here = code
      // The bundled command starts in half the time. newcomer.system.test.ts covers the checkout's bin/cairn.
      .replaceAll('bin/cairn', 'cairn')
      .replaceAll(/https?:\/\/(127\.0\.0\.1|localhost):9000/g, server)
      .replaceAll('/tmp/', `${directory}/`)
      .replaceAll('/var/lib/cairn', store);
    const options = { cwd: projectRoot, env: environment(server), timeout: 240_000 };
    return (await promisify(execFile)(program, [...args, here], options)).stdout;
  }
  const strict = ['-euo', 'pipefail', '-c'];
  const bash = (text: string, page: string) => run('bash', strict, exampleWith(text, page));

  interface Servers {
    readonly urls: readonly string[];
    stop(): Promise<void>;
  }

  /**
   * Runs commands that start `count` servers, and resolves when all of them listen. Standard input supplies the password. The servers
   * have no workers, unless the commands set `--workers`.
   */
  async function start(code: string, count = 1): Promise<Servers> {
    const options = { cwd: directory, env: environment(url), detached: true } as const;
    const commands = code.replaceAll('cairn serve', 'cairn serve --workers 0');
    const shell = spawn('bash', [...strict, `${commands}\nwait`], { ...options, stdio: 'pipe' });
    let stderr = '';
    shell.stderr.on('data', (text) => {
      stderr += text;
    });
    shell.stdin.end(password);
    const closed = once(shell, 'close');
    const urls: string[] = [];
    for await (const line of createInterface({ input: shell.stdout })) {
      const [, listening] = /^listening on (.*)$/.exec(line) ?? [];
      if (listening !== undefined) urls.push(listening);
      if (urls.length === count) break;
    }
    if (urls.length < count) throw new Error(`no server from ${code}: ${stderr}`);
    shell.stdout.resume();
    const stop = async () => {
      process.kill(-shell.pid!);
      await closed;
    };
    return { urls, stop };
  }

  const startStore = () => {
    const serve = exampleWith('cairn serve', 'docs/operating/deploy.md').trim();
    return start(`${serve.replace(':9000', ':0').replace('/var/lib/cairn', store)} --workers 2`);
  };

  /** Replaces each of the documented ports with a free one. Returns the code and the free ports, in the same order. */
  async function onFreePorts(code: string, documented: readonly number[]): Promise<[string, readonly number[]]> {
    const ports = await freePorts(documented.length);
    const replaced = code.replace(/:(\d+)/g, (text, port) =>
      documented.includes(Number(port)) ? `:${ports[documented.indexOf(Number(port))]}` : text,
    );
    return [replaced, ports];
  }

  const runModule = (code: string) => run(process.execPath, ['--input-type=module', '-e'], code);
  const jsonLines = (lines: readonly string[]) => lines.map((line) => JSON.parse(line));

  it('store and read a first blob', async () => {
    expect(await bash('cairn put -', 'docs/start.md')).toMatch(/^blake3:ea8f163d.*\nhello$/);
    expect(await bash('curl --data-binary', 'docs/start.md')).toMatch(/"digest":"blake3:.*\nhello$/);
  });

  it.each(['bash', 'fish', 'zsh'].filter(findProgram))('store a first directory, in %s', async (shell) => {
    const fresh = await start(`cairn serve --listen 127.0.0.1:0 --data ${join(directory, shell)}`);
    const output = await run(shell, ['-c'], exampleWith('bin/cairn sync', 'docs/start.md'), fresh.urls[0]);
    await fresh.stop();
    expect(output).toMatch(/^-rw- \d+ blake3:[0-9a-f]{64} start\.md$/m);
    const lines = output.trimEnd().split('\n');
    expect(lines).toContain('# Getting started');
    expect(lines.slice(-4).map((line) => line.split('\t')[0])).toEqual([
      'docs@2',
      'docs@1',
      'M start.md',
      'they differ',
    ]);
  });

  it('store a first file', async () => {
    const output = await bash('bin/cairn file put', 'docs/start.md');
    expect(output).toMatch(/^f_[0-9a-f]+\tREADME\.md\n1\t/);
    expect(output).toContain('"file_name":"LICENSE"');
    expect(await bash('curl --range', 'README.md')).toMatch(/\nApache License$/);
  });

  it("print README's transcript", async () => {
    const lines = exampleWith('$ bin/cairn sync', 'README.md').split('\n');
    const commands = lines.filter((line) => line.startsWith('$ ')).map((line) => line.slice(2));
    const shown = lines.filter((line) => !line.startsWith('$ ')).join('\n');
    const fresh = await start(`cairn serve --listen 127.0.0.1:0 --data ${join(directory, 'transcript')}`);
    onTestFinished(() => fresh.stop());
    const type = (some: string[]) => run('bash', strict, ['exec 2>&1', ...some].join('\n'), fresh.urls[0]);
    const printed = await type(commands.slice(0, -1));
    // The file is random, so its digest and its chunks vary, as the times do. The units of the sizes remain.
    const withoutVarying = (text: string) =>
      text.replace(/(?<=blake3:)\w{64}|[\d.]+(?= (s,|KiB sent|MiB of traffic saved))|(?<=\t)9[5-7]\.\d/g, '…');
    // On a busy machine, the sharing takes longer than the last command sleeps.
    await expect
      .poll(async () => withoutVarying(printed + (await type(commands.slice(-1)))))
      .toBe(withoutVarying(shown));
  });

  it('use blobs and streams over HTTP', async () => {
    expect(await bash('Range: bytes=1-3', 'docs/guides/http.md')).toMatch(/ell$/);
    expect(await bash('streams/letters', 'docs/guides/streams.md')).toMatch(/"size":4}\nne .*"size":7}\none two$/s);
  });

  it('use files on the command line', async () => {
    expect(await bash('cairn file versions', 'docs/guides/files.md')).toMatch(/\thello\.txt\n.*Hello, Cairn!\n1\t/s);
    expect(await bash('cairn file restore', 'docs/guides/files.md')).toMatch(/\t7\tplan\.txt\t.*Z\n2\n$/);
    expect(await bash('cairn file snapshot', 'docs/guides/files.md')).toMatch(
      /moved 1 file\n.*trip@1\t.*wrote 1 file/s,
    );
    expect(await bash('cairn block write', 'docs/guides/files.md')).toMatch(/^0\n1\n1\nBBBBaaaabbbb2\t/);
  });

  it('use files over HTTP', async () => {
    const lines = (await bash('hello.txt', 'docs/guides/http.md')).split('\n');
    expect(lines.filter((line) => !line.startsWith('{'))).toEqual(['Hello again', 'Cairn!', '']);
    const [first, second, listed, deleted] = jsonLines(lines.filter((line) => line.startsWith('{')));
    expect([first.data.version, second.data.version, listed.data.total]).toEqual([1, 2, 1]);
    expect(deleted).toEqual({ code: 0, message: 'success' });
  });

  it('make conditional requests', async () => {
    const responses = jsonLines((await bash('If-Match', 'docs/guides/http.md')).trimEnd().split('\n'));
    expect(responses.map(({ code }) => code)).toEqual([0, 1001]);
  });

  it('resume an upload', async () => {
    const output = await bash('numbers.txt', 'docs/guides/http.md');
    const [first, second, completed] = jsonLines(output.trimEnd().split('\n'));
    expect(first.data.uploaded_size).toBe(300_000);
    expect(second.data.uploaded_size).toBe(second.data.file_size);
    expect(completed.data.file_size).toBe(second.data.file_size);
  });

  it('call RPCs without schema files', async () => {
    const output = await bash('npx buf curl', 'docs/reference/rpc.md');
    expect(output).toContain('zako.v1.transport.Transport/Download');
    expect(output).toContain(Buffer.from('hello').toString('base64'));
  });

  it('use the library', async () => {
    expect(await runModule(exampleWith("from 'cairn'", 'README.md'))).toMatch(/^blake3:\w{64}\ntrue\nworld\n$/);
    expect(await runModule(exampleWith("from 'cairn'", 'docs/start.md'))).toBe('ell');
    const output = await runModule(exampleWith('client.streams()', 'docs/guides/typescript.md'));
    expect(output).toMatch(/^blake3:ea8f163d\w+ hello\nit begins\n$/);
  });

  it('follow the changes of files with the library', async () => {
    const code = `import { connect } from 'cairn';
      import { setTimeout as sleep } from 'node:timers/promises';
      ${exampleWith('mirrorNames', 'docs/guides/typescript.md')}
      const [client, names] = [connect('${url}'), new Map()];
      const { file_id } = await (await client.files()).upload('listed', 'x');
      const mirroring = mirrorNames(client, names).catch((error) => console.log(error.code));
      while (!names.has(file_id)) await sleep(10);
      await (await client.files()).delete(file_id);
      while (names.has(file_id)) await sleep(10);
      client.close();
      await mirroring;`;
    expect(await runModule(code)).toBe('canceled\n');
  });

  it('embed a server', async () => {
    expect(await runModule(exampleWith('startServer', 'docs/guides/testing.md'))).toBe('false\n');
  });

  it('use the library from CommonJS', async () => {
    const digest = 'blake3:ea8f163db38682925e4491c5e58d4bb3506ef8c14eb78a86e908c5624a67200f\n';
    expect(await run(process.execPath, ['-e'], exampleWith("require('cairn')", 'docs/guides/typescript.md'))).toBe(
      digest,
    );
  });

  it('publish and follow records with the library', async () => {
    const code = exampleWith('client.streams()', 'docs/guides/streams.md');
    expect(await runModule(`import { connect } from 'cairn';\n${code}\nclient.close();`)).toBe('0 header\n6 data\n');
  });

  it('use the file client', async () => {
    const code = [
      "import { createReadStream, createWriteStream, writeFileSync, readFileSync } from 'node:fs';",
      "import { pipeline } from 'node:stream/promises';",
      "writeFileSync('/tmp/hello.txt', 'hello');",
      exampleWith('new FileClient', 'docs/guides/typescript.md').replace('files.close();', ''),
      exampleWith('files.uploadBatch', 'docs/guides/typescript.md'),
      "process.stdout.write(tail + ['a', 'b'].map((name) => readFileSync('/tmp/copy-of-' + name + '.txt')).join());",
      'files.close();',
    ].join('\n');
    expect(await runModule(code.replaceAll('127.0.0.1:9000', new URL(url).host))).toBe('Cairn!a,hello');
  });

  it('read and verify blobs on the command line', async () => {
    expect(await bash('cairn put -', 'docs/guides/blobs.md')).toMatch(/hello$/);
    expect(await bash('cairn slice', 'docs/guides/blobs.md')).toMatch(/ hello\.txt\nellell$/);
  });

  it("save README's directory after a miss, and then restore it", async () => {
    const job = exampleWith('cairn cache restore', 'README.md');
    expect(await run('bash', strict, `${job}rm -r /tmp/built\n${job}diff -r -x .cairn docs /tmp/built`)).toBe(
      'ci/v1\n',
    );
  });

  it('save and restore a directory', async () => {
    expect(await bash('cairn cache save', 'docs/guides/ci-cache.md')).toBe('ci/deps-1\nci/deps-1\nexit code 3\n');
  });

  it('sync, name, prune and pin trees', async () => {
    const page = 'docs/guides/directories.md';
    const output = await bash('cairn checkout', page);
    expect(output).toMatch(/^upload index\.html\nblake3:\S+\n-rw- 6 blake3:\S+ index\.html\nhello\n/);
    expect(await bash('cairn trees set', page)).toMatch(/\nlive@1\t/);
    expect(await bash('cairn trees prune', page)).toMatch(/\tindex\.html\n$/);
    expect(await bash('cairn pin add', 'docs/concepts/retention.md')).toMatch(
      /(\nrelease\t\S+\t(tree|file)\t\S+){4}\n$/,
    );
    expect(await bash('cairn du', 'docs/operating/sizing.md')).toMatch(/\ttree\tsite\n.*\ttotal\n$/s);
  });

  it('follow a team through the life of a data set', async () => {
    const page = 'docs/guides/data-sets.md';
    const steps = examples.filter((example) => example.page === page).map(({ code }) => exampleWith(code, page));
    const output = await run(
      'bash',
      strict,
      `cd $(mktemp -d)\n${steps.join('')}cat paper/*/orders.csv; cairn diff sales-paper sales || :`,
    );
    expect(output).toContain('M 2026-01-04/orders.csv\nThe directory has changes\n');
    expect(output.match(/(?<=^sales@\d\t\S+\t-\t).*/gm)).toEqual([
      ...['Name the currency', 'Add a late order', 'Add January 5', 'The first day'],
      ...['Add a late order', 'The first day'],
    ]);
    expect(output).toMatch(/\nid,total\n1,10\n3,5\nid,total\n2,25\nD 2026-01-04\/orders.csv\n$/);
  });

  it('publish and follow a stream on the command line', async () => {
    expect(await bash('cairn stream publish', 'docs/guides/streams.md')).toMatch(/^blake3:\S+ 8\none two key\tnews\n/);
  });

  it("publish a build's log, and delete the old logs", async () => {
    expect(await bash('--keep-reading', 'docs/guides/streams.md')).toMatch(/^blake3:\S+ 23\ncompiling ‘main.c’\n$/);
    expect(await bash('--older-than', 'docs/guides/streams.md')).toMatch(/^over\t23\tlogs\/job-42\n$/m);
  });

  it('turn maintenance mode on and off', async () => {
    expect(await bash('cluster maintenance', 'docs/operating/cluster.md')).toMatch(/^node-1\tmaintenance\t/m);
    expect(await run('bash', strict, 'printf again | cairn put -')).toContain('blake3:');
  });

  it('inspect the metadata', async () => {
    expect(await bash('cairn meta put', 'docs/operating/metadata.md')).toContain('\ngreeting\thello\n');
  });

  it('start a Raft cluster, operate it, and import metadata into it', async () => {
    const page = 'docs/operating/cluster.md';
    const [serve] = await onFreePorts(exampleWith('--peers', page), [9000, 9002, 9004, 9100, 9102, 9104]);
    const cluster = await start(serve, 3);
    try {
      const [first] = cluster.urls as [string];
      const onCluster = (code: string) => run('bash', strict, code, first);
      await onCluster(exampleWith('ok-to-stop', page));
      await onCluster('until cairn status; do sleep 1; done');
      const status = await onCluster(exampleWith('cairn cluster members', page));
      expect(status.match(/^node-\d\tonline\t/gm)).toHaveLength(3);
      expect(status.match(/^node-\d\t.*\tvoter$/gm)).toHaveLength(3);
      await onCluster(exampleWith('cluster rebalance', page));
      // With three replicas on three nodes, the drain would wait for a fourth node.
      await onCluster(`cairn cluster replicas 2\n${exampleWith('cluster drain', page)}`);

      await run('bash', strict, 'cairn meta put moved yes');
      const move = exampleWith('cairn meta export', 'docs/operating/metadata.md')
        .replaceAll('metadata.jsonl', '/tmp/metadata.jsonl')
        .replace('http://old:9000', url)
        .replace('http://new:9000', first);
      await run('bash', strict, move);
      expect(await onCluster('cairn meta get moved')).toBe('yes');
    } finally {
      await cluster.stop();
    }
  });

  it('turn one server into a cluster', async () => {
    const alone = await start('cairn serve --listen 127.0.0.1:0 --data cairn-data');
    await run('bash', strict, 'cairn file put README.md', alone.urls[0]);
    await alone.stop();
    const documented = exampleWith('--data cairn-data', 'docs/operating/cluster.md')
      .replace('--data cairn', '--listen 127.0.0.1:9000 --data cairn')
      // The previous test has used n2 and n3.
      .replaceAll('--data n', '--data joining-');
    const [serve, ports] = await onFreePorts(documented, [9000, 9002, 9100, 9102, 9004, 9104]);
    const cluster = await start(serve, 3);
    const [first, second] = [0, 1].map((i) => cluster.urls.find((each) => each.endsWith(`:${ports[i]}`)));
    expect(await run('bash', strict, 'cairn file ls', second)).toContain('README.md');
    expect(await run('bash', strict, 'cairn cluster nodes', first)).toMatch(/^(node-\d\tonline.*\n){3}$/);
    const adding = exampleWith('--join', 'docs/operating/cluster.md').replace(':9100', `:${ports[2]}`);
    const added = await start((await onFreePorts(adding, [9006, 9106]))[0]);
    expect(await run('bash', strict, 'cairn file ls', added.urls[0])).toContain('README.md');
    await added.stop();
    await cluster.stop();
  });

  // Only Linux routes all of 127.0.0.0/8 to loopback without configuration.
  describeWith('a three-machine cluster with TLS', 'openssl', linuxOpenssl, () => {
    it('works from the certificates to the loss of a machine', async () => {
      const [clientPort, peerPort] = await freePorts(2);
      const workstation = join(directory, 'workstation');
      const machines = [1, 2, 3];
      /** A step as machine `n` runs it. Each machine has its own loopback address and its own directories. */
      const step = (text: string, n = 0, page = 'docs/operating/cluster-with-tls.md') =>
        exampleWith(text, page)
          .replaceAll('10.0.0.', '127.0.0.')
          .replace(/:(9000|9100)\b/g, (_, port) => `:${port === '9000' ? clientPort : peerPort}`)
          .replaceAll('/etc/cairn', `../etc-${n}`)
          .replaceAll('/var/lib/cairn', `../data-${n}`)
          .replace(/^n=1$/m, `n=${n}`);
      const shell = (code: string) => run('bash', strict, `cd "$TMPDIR/workstation"\n${withPassword}${code}`);
      const startMachine = (n: number) => start(`cd workstation\n${step('cairn serve', n)}`);

      await mkdir(workstation);
      await shell(step('openssl req').replace('in 1 2 3', 'in 1 2 3 4 5'));
      for (const n of [...machines, 4, 5]) {
        await shell(
          `mkdir ../etc-${n} && cp ca.crt node-${n}.crt node-${n}.key ../etc-${n}\n${step('peer-listen', n)}`,
        );
      }
      await shell(step('user add root', 1));
      const nodes = await Promise.all(machines.map(startMachine));
      try {
        const check = step('cairn login');
        const client = (code: string) => shell(`${check.match(/^export .*\n/gm)!.join('')}${code}`);
        await expect(client('cairn ls')).rejects.toMatchObject({ code: 1 });
        const output = await shell(check);
        expect(output.match(/^node-\d\tonline\t/gm)).toHaveLength(3);
        expect(output.match(/\bpresent$/gm)).toHaveLength(3);
        const token = (await client(step('token create'))).trim().split('\n').at(-1);

        await nodes.shift()!.stop();
        const written = await client(`export CAIRN_TOKEN=${token}\n${step('one node down')}`);
        const [, digest] = /^hello(blake3:\w+) /.exec(written)!;
        nodes.push(await startMachine(1));
        await client('until cairn status; do sleep 1; done');
        expect((await client(`cairn cluster locate ${digest}`)).match(/\bpresent$/gm)).toHaveLength(3);

        // The only admin's password is lost. Changing it has ended the saved login.
        const recovery = (text: string) => step(text, 1, 'docs/operating/accounts.md');
        const setPassword = recovery('user passwd root');
        await client(`CAIRN_PASSWORD='${password}' command cairn user passwd root <<< 'a forgotten password'`);
        await expect(client('cairn login --user root')).rejects.toMatchObject({ code: 1 });
        await nodes.pop()!.stop();
        await expect(shell('cairn user passwd root --data ../data-1')).rejects.toMatchObject({
          stderr: expect.stringMatching(/--tls-client-account.*without those flags.*#a-lost-admin-password/s),
        });
        nodes.push(await start(`cd workstation\n${recovery('--tls-client-account')}`));
        await shell(setPassword);
        await nodes.pop()!.stop();
        nodes.push(await startMachine(1));
        await expect(shell(setPassword)).rejects.toMatchObject({ code: 1 });
        await client('cairn login --user root\nuntil cairn status; do sleep 1; done');

        nodes.push(...(await Promise.all([4, 5].map(startMachine))));
        await expect.poll(async () => (await client('cairn cluster members')).match(/\tvoter$/gm)).toHaveLength(5);
        await nodes.pop()!.stop();
        nodes.push(await startMachine(5));
        expect(await client('until cairn status; do sleep 1; done')).toMatch(/^stored .* on this node,/m);
        expect((await client('cairn cluster nodes')).match(/^node-\d\tonline\t/gm)).toHaveLength(5);
      } finally {
        await Promise.all(nodes.map((node) => node.stop()));
      }
    });
  });

  it('create accounts, log in and use tokens', async () => {
    const page = 'docs/operating/accounts.md';
    await copyFile(authority.server.cert, join(directory, 'server.pem'));
    await copyFile(authority.server.key, join(directory, 'server.key'));
    const serve = exampleWith('cairn user add root', page).replace('0.0.0.0:9000', '127.0.0.1:0');
    const secured = await start(serve.replaceAll('/var/lib/cairn', join(directory, 'secured')));
    const onSecured = (code: string) => run('bash', strict, withPassword + code, secured.urls[0]);
    expect(await onSecured(exampleWith('cairn login', page).replace('--user ann', '--user root'))).toMatch(/ root\b/);
    expect(await onSecured(`cairn login --user root\n${exampleWith('cairn user list', page)}`)).toContain(
      '\nann reader',
    );
    expect(await onSecured(exampleWith('AccountService/Login', page))).toContain('"code":0');
    await secured.stop();
  });

  it('run a cache, and show why it keeps a blob', async () => {
    const serve = exampleWith('cairn serve --cache', 'docs/operating/cache.md').trim();
    const cache = await start(`${serve} --listen 127.0.0.1:0 --data ${join(directory, 'small')}`);
    const commands = `printf hello | cairn put -\n${exampleWith('cairn why', 'docs/concepts/retention.md')}`;
    // The blob has a lease with an expiry date, and GC deletes nothing.
    expect(await run('bash', strict, commands, cache.urls[0])).toMatch(
      /\nblake3:ea8f.* until \d{4}-.*\n.* 0 blobs, 0 B\n$/,
    );
    await cache.stop();
  });

  it.each(['README.md', 'docs/guides/build-tools.md'])('start the build cache of %s', async (page) => {
    const serve = exampleWith('cairn serve --cache', page).trim().replace('bin/cairn', 'cairn');
    const cache = await start(`${serve} --listen 127.0.0.1:0 --data ${await mkdtemp(join(directory, 'cache-'))}`);
    const address = `${cache.urls[0]}/cache/any/key`;
    await run('bash', strict, `curl -fsS -T README.md ${address}\ncurl -fsS ${address} | cmp - README.md`);
    await cache.stop();
  });

  it('start a cache for Bazel', async () => {
    const serve = exampleWith('cairn serve --cache', 'docs/guides/bazel.md').trim();
    const cache = await start(`${serve} --listen 127.0.0.1:0 --data ${join(directory, 'bazel')}`);
    const method = `${cache.urls[0]}/build.bazel.remote.execution.v2.Capabilities/GetCapabilities`;
    const output = await run('bash', strict, `curl -fsS -H 'Content-Type: application/json' -d '{}' ${method}`);
    await cache.stop();
    expect(output).toContain('SHA256');
  });

  it('replace bazel-remote on both of its ports', async () => {
    const serve = exampleWith('cairn serve', 'docs/guides/bazel-remote.md')
      .replaceAll('0.0.0.0', '127.0.0.1')
      .replaceAll('/var/lib/cairn', join(directory, 'moved'));
    const [commands, ports] = await onFreePorts(serve, [8080, 9092]);
    const cache = await start(withPassword + commands, 2);
    onTestFinished(() => cache.stop());
    const [first, second] = ports.map((port) => `http://ci:${encodeURIComponent(password)}@127.0.0.1:${port}`);
    const path = `/cas/${createHash('sha256').update('hello').digest('hex')}`;
    const roundTrip = `curl -fsS -o /dev/null -X PUT -d hello ${first}${path}\ncurl -fsS ${second}${path}`;
    expect(await run('bash', strict, roundTrip)).toBe('hello');
  });

  // Looked up here, so that a machine without Go skips one test, and does not fail the last one.
  const goCommands = exampleWith('go mod edit', 'docs/guides/go.md');
  describeWith('a new Go module', 'go', findProgram('go'), () => {
    it('finds the client', async () => {
      const project = join(directory, 'go/project');
      await mkdir(project, { recursive: true });
      await symlink(projectRoot, join(project, '../cairn'));
      const source = 'package project\nimport "github.com/lumeofs/lumeofs-go-sdk/cairn"\nvar Connect = cairn.Connect\n';
      await writeFile(join(project, 'project.go'), source);
      const commands = `go mod init project\n${goCommands}go build\ngo list -m all`;
      const { stdout } = await promisify(execFile)('bash', [...strict, commands], { cwd: project });
      expect(stdout).toContain('=> ../cairn/sdk/go');
    });
  });

  it('report a healthy server', async () => {
    // Any other state makes the command exit with an error.
    expect(await bash('cairn status', 'docs/operating/monitoring.md')).not.toBe('');
  });

  it('scrub the store', async () => {
    const commands = `printf hello | cairn put -\n${exampleWith('cairn scrub', 'docs/operating/integrity.md')}`;
    expect(await run('bash', strict, commands)).toMatch(/\nblake3:ea8f163d\w+ 5 20\S+Z\n$/);
  });

  it('save space', async () => {
    const page = 'docs/operating/space.md';
    await run('bash', strict, 'cairn path $(seq 100000 | cairn put - | head -c 71)');
    expect(await bash('cairn gc', page)).toContain('see --forget-paths');
    expect(await bash('--forget-paths', page)).toMatch(/^saved [1-9]/m);
  });

  it('take a backup, check the stopped store, and restore it on an empty machine', async () => {
    const withRepository = (text: string) =>
      run('bash', strict, exampleWith(text, 'docs/operating/backup.md').replaceAll('/backup/cairn', '/tmp/backup'));
    await run('bash', strict, 'printf hello | cairn put -');
    expect(await withRepository('cairn backup')).toMatch(/^(1\t\S+Z\t\d+\t\S+\n){2}(\w+\t.+\n)+/);
    await withRepository('--take-back');
    await server.stop();
    await bash('cairn fsck', 'docs/operating/integrity.md');
    await rm(store, { recursive: true });
    await withRepository('cairn restore');
    const [, service] = /^ExecStart=(.*)$/m.exec(readProjectFile('deploy/systemd/cairn.service'))!;
    server = await start(`${service} --listen 127.0.0.1:0`.replace('/var/lib/cairn', store));
    expect(await run('bash', strict, 'cairn get ea8f163d', server.urls[0])).toBe('hello');
  });

  it('include no shell example that was not run', () => {
    // newcomer.system.test.ts, install.system.test.ts and .ci/run run these.
    exampleWith('npm ci && npm start', 'README.md');
    exampleWith('npm ci && npm test', 'README.md');
    exampleWith('tar -xzf', 'docs/operating/deploy.md');
    // erase.nightly.multi-server.test.ts runs this one.
    exampleWith('cairn gc --erase', 'docs/operating/erase.md');
    const commands = examples.filter(({ language }) => language === '');
    expect(commands.filter((each) => !tried.has(each)).map(({ page, code }) => `${page}: ${code}`)).toEqual([]);
  });
});

describe('commands in sentences and tables', () => {
  const inText = pages.flatMap((page) =>
    [
      ...readProjectFile(page)
        .replace(/^```[\s\S]*?^```$/gm, '')
        .matchAll(/`([^`\n]+)`/g),
    ].map(([, code]) => ({
      page,
      words: code!.split(/ *[|&;>]/)[0]!.split(' '),
    })),
  );
  const helps = new Map<string, Promise<string>>();
  const helpOf = (...command: string[]) => {
    const name = command.join(' ');
    const help = helps.get(name) ?? runCairn([...command, '--help']).then(({ stdout }) => stdout);
    helps.set(name, help);
    return help;
  };

  it('use only commands and flags that exist', async () => {
    const wrong: string[] = [];
    const commands = inText
      .filter(({ words }) => /^(bin\/)?cairn$/.test(words[0]!) && words.length > 1)
      // That page quotes the first words of files, which also begin with `cairn`.
      .filter(({ page }) => !/formats\.md$/i.test(page));
    for (const { page, words } of commands) {
      const [, command, next] = words as [string, string, string?];
      if (!/^[a-z]+$/.test(command)) continue;
      const help = await helpOf(command);
      const isGroup = next !== undefined && new RegExp(`^  ${next} `, 'm').test(help.split('Commands:')[1] ?? '');
      const own = isGroup ? await helpOf(command, next) : help;
      // These two also accept the server's flags, which their help omits.
      const options = ['fsck', 'rebuild'].includes(command) ? own + (await helpOf('serve')) : own;
      const unknown = words.filter((word) => word.startsWith('--') && !options.includes(` ${word.split('=')[0]} `));
      if (!help.startsWith(`Usage: cairn ${command}`) || unknown.length > 0) wrong.push(`${page}: ${words.join(' ')}`);
    }
    expect(wrong).toEqual([]);
  });

  it('name only npm scripts and tests that exist', () => {
    const { scripts } = JSON.parse(readProjectFile('package.json'));
    const wrong = inText.filter(({ words: [program, verb, name, path] }) => {
      if (program === 'npm') return verb === 'run' && !(name! in scripts);
      return program === 'npx' && path?.startsWith('test/') && !projectFiles().some((file) => file.startsWith(path));
    });
    expect(wrong).toEqual([]);
  });
});

describeWith('the browser example', 'chromium', browserProgram, (program) => {
  it('type-checks and runs', async () => {
    const project = await mkdtemp(join(tmpdir(), 'cairn-page-'));
    const server = await startCairnServer(['--data', join(project, 'data'), '--cors-origin', '*']);
    try {
      await mkdir(join(project, 'node_modules'));
      await symlink(projectRoot, join(project, 'node_modules/cairn'));
      const report = "await fetch('/report', { method: 'POST', body: document.body.textContent });";
      const code = exampleWith('document.body', 'docs/guides/browser.md').replaceAll(defaultUrl, server.url);
      await writeFile(join(project, 'page.ts'), `${code}${report}`);
      await writeFile(join(project, 'tsconfig.json'), JSON.stringify({ compilerOptions, files: ['page.ts'] }));
      await promisify(execFile)(join(projectRoot, 'node_modules/.bin/tsc'), ['-p', project]);
      const page = await servePage(pathToFileURL(join(project, 'page.ts')).href, {});
      expect(await whileOpen(program, page.origin, page.report)).toBe('hello');
      page.close();
    } finally {
      await server.stop();
      await rm(project, { recursive: true });
    }
  });
});

/** The settings that the guide recommends for a browser project. Node's types are absent. */
const compilerOptions = {
  target: 'ES2022',
  module: 'ESNext',
  moduleResolution: 'bundler',
  customConditions: ['browser'],
  lib: ['ES2023', 'DOM', 'DOM.AsyncIterable'],
  types: [],
  strict: true,
  noEmit: true,
};
