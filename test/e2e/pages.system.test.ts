// The commands and programs of all pages, run as they stand there, on other ports and in other directories.

import { execFile, spawn } from 'node:child_process';
import { once } from 'node:events';
import { existsSync } from 'node:fs';
import { copyFile, mkdir, mkdtemp, rm, symlink, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { delimiter, join } from 'node:path';
import { createInterface } from 'node:readline';
import { pathToFileURL } from 'node:url';
import { promisify } from 'node:util';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { browserProgram, servePage, whileOpen } from '../support/browser.js';
import { bundledCairn, runCairn, startCairnServer } from '../support/cairn-process.js';
import { useAuthority } from '../support/certificates.js';
import { findProgram } from '../support/find-program.js';
import { freePorts } from '../support/free-ports.js';
import { projectRoot } from '../support/project-root.js';
import { describeWith } from '../support/shared.js';
import { projectFiles, readProjectFile } from '../support/source-tree.js';

const defaultUrl = 'http://127.0.0.1:9000';
const password = 'correct horse';
const curl = process.env.PATH?.split(delimiter).find((folder) => existsSync(join(folder, 'curl')));
const pages = projectFiles().filter((path) => path.endsWith('.md'));

interface Example {
  readonly page: string;
  /** Empty where the example is for a shell. */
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

/** Code of the first example that contains a text. */
function exampleWith(text: string, page: string): string {
  const example = examples.find((each) => each.page === page && each.code.includes(text));
  if (example === undefined) throw new Error(`${page} has no example with ${text}`);
  tried.add(example);
  return example.code;
}

describeWith('the pages', 'curl', curl, () => {
  const authority = useAuthority();
  let directory: string;
  let store: string;
  let server: Servers;
  let url: string;

  beforeAll(async () => {
    directory = await mkdtemp(join(tmpdir(), 'cairn-pages-'));
    store = join(directory, 'store');
    await mkdir(join(directory, 'bin'));
    await symlink(bundledCairn, join(directory, 'bin/cairn'));
    server = await startStore();
    url = server.urls[0]!;
  });

  afterAll(async () => {
    await server.stop();
    await rm(directory, { recursive: true, force: true });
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
      // It starts in half the time. That of the checkout is started by newcomer.system.test.ts.
      .replaceAll('bin/cairn', 'cairn')
      .replaceAll(/https?:\/\/(127\.0\.0\.1|localhost):9000/g, server)
      .replaceAll('/tmp/', `${directory}/`)
      .replaceAll('/var/lib/cairn', store);
    const options = { cwd: projectRoot, env: environment(server), timeout: 240_000 };
    return (await promisify(execFile)(program, [...args, here], options)).stdout;
  }
  const strict = ['-euo', 'pipefail', '-c'];
  const bash = (text: string, page = 'README.md') => run('bash', strict, exampleWith(text, page));

  interface Servers {
    readonly urls: readonly string[];
    stop(): Promise<void>;
  }

  /**
   * Runs commands that start so many servers, and do not end by themselves. What asks for a password gets it. Servers have one thread
   * unless the commands say otherwise.
   */
  async function start(code: string, count = 1): Promise<Servers> {
    const options = { cwd: directory, env: environment(url), detached: true } as const;
    const commands = code.replaceAll('cairn serve', 'cairn serve --workers 0');
    const shell = spawn('bash', [...strict, `${commands}\nwait`], { ...options, stdio: 'pipe' });
    let said = '';
    shell.stderr.on('data', (text) => {
      said += text;
    });
    shell.stdin.end(password);
    const closed = once(shell, 'close');
    const urls: string[] = [];
    for await (const line of createInterface({ input: shell.stdout })) {
      const [, listening] = /^listening on (.*)$/.exec(line) ?? [];
      if (listening !== undefined) urls.push(listening);
      if (urls.length === count) break;
    }
    if (urls.length < count) throw new Error(`no server from ${code}: ${said}`);
    shell.stdout.resume();
    const stop = async () => {
      process.kill(-shell.pid!);
      await closed;
    };
    return { urls, stop };
  }

  const startStore = () => {
    const serve = exampleWith('cairn serve', 'docs/OPERATING.md').trim();
    return start(`${serve.replace(':9000', ':0').replace('/var/lib/cairn', store)} --workers 2`);
  };

  it('show the command line', async () => {
    const lines = (await bash('bin/cairn put')).split('\n');
    expect(lines[0]).toMatch(/^blake3:[0-9a-f]{64} \d+ README\.md$/);
    // The range has no line end of its own, so the help follows at once.
    expect(lines).toContain('ellUsage: cairn [options] [command]');
  });

  it.each(['bash', 'fish', 'zsh'].filter(findProgram))('show directory trees, to %s', async (shell) => {
    const fresh = await start(`cairn serve --listen 127.0.0.1:0 --data ${join(directory, shell)}`);
    const output = await run(shell, ['-c'], exampleWith('bin/cairn sync', 'README.md'), fresh.urls[0]);
    await fresh.stop();
    const lines = output.trimEnd().split('\n');
    expect(lines[1]).toMatch(/^-rw- \d+ blake3:[0-9a-f]{64} ACCOUNTS\.md$/);
    expect(lines).toContain('# Formats');
    expect(lines.slice(-4).map((line) => line.split('\t')[0])).toEqual([
      'docs@2',
      'docs@1',
      'M FORMATS.md',
      'they differ',
    ]);
  });

  it('show blobs over HTTP', async () => {
    const output = await bash('curl --data-binary');
    expect(output).toContain('"digest":"blake3:');
    expect(output.endsWith('hello')).toBe(true);
    expect(await bash('Range: bytes=1-3', 'docs/HTTP.md')).toMatch(/ell$/);
    expect(await bash('streams/letters', 'docs/HTTP.md')).toMatch(/"size":4}\nne .*"size":7}\none two$/s);
  });

  it('show files', async () => {
    const output = await bash('bin/cairn file put');
    expect(output).toMatch(/^f_[0-9a-f]+\tREADME\.md\n1\t/);
    expect(output).toContain('"file_name":"LICENSE"');
    expect(await bash('cairn file versions', 'docs/COMMANDS.md')).toMatch(/\thello\.txt\n.*Hello, LumeoFS!\n1\t/s);
  });

  it('show files at length', async () => {
    const lines = (await bash('hello.txt', 'docs/HTTP.md')).split('\n');
    expect(lines.filter((line) => !line.startsWith('{'))).toEqual([
      'Hello, LumeoFS!',
      'LumeoFS!',
      'Hello, LumeoFS!',
      '',
    ]);
    const [uploaded, listed, second, restored, deleted] = lines
      .filter((line) => line.startsWith('{'))
      .map((line) => JSON.parse(line));
    const { version } = uploaded.data;
    expect([listed.data.total, second.data.version, restored.data.version]).toEqual([1, version + 1, version + 2]);
    expect(deleted).toEqual({ code: 0, message: 'success' });
  });

  it('show conditions', async () => {
    const answers = (await bash('notes.txt', 'docs/HTTP.md')).trimEnd().split('\n');
    expect(answers.map((line) => JSON.parse(line).code)).toEqual([0, 1001]);
  });

  it('show uploads that resume', async () => {
    const [first, second, completed] = (await bash('numbers.txt', 'docs/HTTP.md'))
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(first.data.uploaded_size).toBe(300_000);
    expect(second.data.uploaded_size).toBe(second.data.file_size);
    expect(completed.data.file_size).toBe(second.data.file_size);
  });

  it('show RPC without schema files', async () => {
    const output = await bash('npx buf curl', 'docs/HTTP.md');
    expect(output).toContain('zako.v1.transport.Transport/Download');
    expect(output).toContain(Buffer.from('hello').toString('base64'));
  });

  it('show the library', async () => {
    const code = exampleWith("from 'cairn'", 'README.md');
    expect(await run(process.execPath, ['--input-type=module', '-e'], code)).toBe('ell');
  });

  it('show what the library can do', async () => {
    const code = exampleWith('client.streams()', 'docs/LIBRARY.md');
    const output = await run(process.execPath, ['--input-type=module', '-e'], code);
    expect(output).toMatch(/^blake3:ea8f163d\w+ hello\nit begins\n$/);
  });

  it('show the library to CommonJS programs', async () => {
    const digest = 'blake3:ea8f163db38682925e4491c5e58d4bb3506ef8c14eb78a86e908c5624a67200f\n';
    expect(await run(process.execPath, ['-e'], exampleWith("require('cairn')", 'docs/LIBRARY.md'))).toBe(digest);
  });

  it('show live streams to programs', async () => {
    const code = exampleWith('client.streams()', 'docs/HTTP.md');
    const program = `import { connect } from 'cairn';\n${code}\nclient.close();`;
    expect(await run(process.execPath, ['--input-type=module', '-e'], program)).toBe('0 header\n6 data\n');
  });

  it('show the client of files', async () => {
    const code = [
      "import { createReadStream, createWriteStream, writeFileSync, readFileSync } from 'node:fs';",
      "import { pipeline } from 'node:stream/promises';",
      "writeFileSync('/tmp/hello.txt', 'hello');",
      exampleWith('new FileClient', 'docs/LIBRARY.md').replace('files.close();', ''),
      exampleWith('files.uploadBatch', 'docs/LIBRARY.md'),
      "process.stdout.write(part + ['a', 'b'].map((name) => readFileSync('/tmp/copy-of-' + name + '.txt')).join());",
      'files.close();',
    ].join('\n');
    const here = code.replaceAll('127.0.0.1:9000', new URL(url).host);
    expect(await run(process.execPath, ['--input-type=module', '-e'], here)).toBe('LumeoFS!a,hello');
  });

  it('show what commands share', async () => {
    expect(await bash('cairn put -', 'docs/COMMANDS.md')).toMatch(/hello$/);
    expect(await bash('cairn slice', 'docs/COMMANDS.md')).toMatch(/ hello\.txt\nellell$/);
    const directories = await bash('cairn checkout', 'docs/COMMANDS.md');
    expect(directories).toMatch(/^upload index\.html\nblake3:\S+\n-rw- 6 blake3:\S+ index\.html\nhello\n/);
    expect(await bash('cairn trees set', 'docs/COMMANDS.md')).toMatch(/\nlive@1\t/);
    expect(await bash('cairn trees prune', 'docs/COMMANDS.md')).toMatch(/\tindex\.html\n$/);
    expect(await bash('cairn block write', 'docs/COMMANDS.md')).toMatch(/^0\n1\n1\nBBBBaaaabbbb2\t/);
    expect(await bash('cairn stream publish', 'docs/COMMANDS.md')).toMatch(/^blake3:\S+ 8\none two key\tnews\n/);
    expect(await bash('cairn pin add', 'docs/COMMANDS.md')).toMatch(/(\nrelease\t\S+\t(tree|file)\t\S+){4}\n$/);
  });

  it('show the nodes and their maintenance', async () => {
    expect(await bash('cluster status', 'docs/OPERATING.md')).toMatch(/ is healthy: 1 node, .*\nnode-1\tonline\t/s);
    expect(await bash('cluster maintenance', 'docs/OPERATING.md')).toMatch(/^node-1\tmaintenance\t/m);
    expect(await run('bash', strict, 'printf again | cairn put -')).toContain('blake3:');
  });

  it('show a look inside the metadata', async () => {
    const output = await bash('cairn meta put', 'docs/METADATA.md');
    expect(output).toContain('\ngreeting\thello\n');
  });

  it('show a raft group, and how to move to it', async () => {
    const ports = await freePorts(6);
    const given = exampleWith('--meta raft', 'docs/METADATA.md');
    const group = await start(
      [9000, 9002, 9004, 9100, 9102, 9104].reduce(
        (code, port, i) => code.replaceAll(`:${port}`, `:${ports[i]}`),
        given,
      ),
      3,
    );
    const [first] = group.urls as [string];
    const members = await run('bash', strict, exampleWith('cairn cluster members', 'docs/METADATA.md'), first);
    expect(members.match(/^master-\d\t.*\tvoter$/gm)).toHaveLength(3);
    await run('bash', strict, 'cairn meta put moved yes');
    const move = exampleWith('cairn meta export', 'docs/METADATA.md').replaceAll(
      'metadata.jsonl',
      '/tmp/metadata.jsonl',
    );
    await run('bash', strict, move.replace('http://old:9000', url).replace('http://new:9000', first));
    expect(await run('bash', strict, 'cairn meta get moved', first)).toBe('yes');
    await group.stop();
  });

  it('show how one server becomes a group', async () => {
    const ports = await freePorts(4);
    const alone = await start('cairn serve --listen 127.0.0.1:0 --data cairn-data');
    await run('bash', strict, 'cairn file put README.md', alone.urls[0]);
    await alone.stop();
    const given = exampleWith('--join', 'docs/METADATA.md')
      .replace('--data cairn', '--listen 127.0.0.1:9000 --data cairn')
      // The other group has used m2.
      .replace('--data m2', '--data joining');
    const group = await start(
      [9000, 9002, 9100, 9102].reduce((code, port, i) => code.replaceAll(`:${port}`, `:${ports[i]}`), given),
      2,
    );
    const [first, second] = [0, 1].map((i) => group.urls.find((each) => each.endsWith(`:${ports[i]}`)));
    expect(await run('bash', strict, 'cairn file ls', second)).toContain('README.md');
    expect(await run('bash', strict, 'cairn cluster nodes', first)).toMatch(
      /^master-1\tonline.*\nmaster-2\tonline.*\n$/,
    );
    await group.stop();
  });

  it('show accounts', async () => {
    await copyFile(authority.server.cert, join(directory, 'server.pem'));
    await copyFile(authority.server.key, join(directory, 'server.key'));
    const serve = exampleWith('cairn user add root', 'docs/ACCOUNTS.md').replace('0.0.0.0:9000', '127.0.0.1:0');
    const closed = await start(serve.replaceAll('/var/lib/cairn', join(directory, 'closed')));
    const [its] = closed.urls;
    const answering = `cairn() { command cairn "$@" <<< '${password}'; }\n`;
    const login = exampleWith('cairn login', 'docs/COMMANDS.md').replace('--user ann', '--user root');
    expect(await run('bash', strict, answering + login, its)).toContain('you     root: ');
    const commands = exampleWith('cairn user list', 'docs/ACCOUNTS.md');
    const output = await run('bash', strict, `${answering}cairn login --user root\n${commands}`, its);
    expect(output).toContain('\nann reader');
    expect(await run('bash', strict, exampleWith('AccountService/Login', 'docs/ACCOUNTS.md'), its)).toContain(
      '"code":0',
    );
    await closed.stop();
  });

  it('show a cache, and why it keeps a blob', async () => {
    const serve = exampleWith('cairn serve --max-size', 'docs/OPERATING.md').trim();
    const cache = await start(`${serve} --listen 127.0.0.1:0 --data ${join(directory, 'small')}`);
    const commands = `printf hello | cairn put -\n${exampleWith('cairn why', 'docs/OPERATING.md')}`;
    const output = await run('bash', strict, commands, cache.urls[0]);
    expect(output).toMatch(
      / was stored by itself, and stays until \d{4}-.*, and as long as it is used\ndeleted 0 blobs, 0 B\n$/,
    );
    await cache.stop();
  });

  it('show a cache for build tools', async () => {
    const serve = exampleWith('cairn serve --gateway', 'docs/BUILD-TOOLS.md').trim();
    const cache = await start(`${serve} --listen 127.0.0.1:0 --data ${join(directory, 'build-cache')}`);
    const address = `${cache.urls[0]}/cache/any/key`;
    const commands = `curl -fsS -T README.md ${address}\ncurl -fsS ${address} | cmp - README.md\necho same`;
    expect(await run('bash', strict, commands)).toContain('same');
    await cache.stop();
  });

  it('show that all is well', async () => {
    expect(await bash('cairn status', 'docs/HEALTH.md')).toMatch(/\nall is well\n$/);
  });

  it('show that old blobs are whole', async () => {
    const commands = `printf hello | cairn put -\n${exampleWith('cairn scrub', 'docs/OPERATING.md')}`;
    expect(await run('bash', strict, commands)).toMatch(/\nnothing is damaged\nblake3:ea8f163d\w+ 5 20\S+Z\n$/);
  });

  it('show a check, and a backup from which an empty machine gets everything', async () => {
    const withBackup = (text: string) => {
      const code = exampleWith(text, 'docs/OPERATING.md').replaceAll('/backup/cairn', '/tmp/backup');
      return run('bash', strict, code);
    };
    await run('bash', strict, 'printf hello | cairn put -');
    expect(await withBackup('cairn backup')).toMatch(/^(1\t\S+Z\t\d+\t\S+\n){2}(\w+\t.+\n)+.*all backups are whole\n$/);
    await server.stop();
    expect(await bash('cairn fsck', 'docs/OPERATING.md')).toMatch(/: all is well\n$/);
    await rm(store, { recursive: true });
    await withBackup('cairn restore');
    const [, service] = /^ExecStart=(.*)$/m.exec(readProjectFile('deploy/systemd/cairn.service'))!;
    server = await start(`${service} --listen 127.0.0.1:0`.replace('/var/lib/cairn', store));
    expect(await run('bash', strict, 'cairn get ea8f163d', server.urls[0])).toBe('hello');
  });

  it('have no command that was not tried', () => {
    exampleWith('npm ci && npm start', 'README.md'); // by newcomer.system.test.ts
    const commands = examples.filter(({ language }) => language === '');
    expect(commands.filter((each) => !tried.has(each)).map(({ page, code }) => `${page}: ${code}`)).toEqual([]);
  });
});

describe('commands within sentences and tables', () => {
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

  it('have options that there are', async () => {
    const wrong: string[] = [];
    const commands = inText
      .filter(({ words }) => /^(bin\/)?cairn$/.test(words[0]!) && words.length > 1)
      // There they are what files begin with.
      .filter(({ page }) => page !== 'docs/FORMATS.md');
    for (const { page, words } of commands) {
      const [, command, next] = words as [string, string, string?];
      if (!/^[a-z]+$/.test(command)) continue;
      const help = await helpOf(command);
      const isGroup = next !== undefined && new RegExp(`^  ${next} `, 'm').test(help.split('Commands:')[1] ?? '');
      const options = isGroup ? await helpOf(command, next) : help;
      const unknown = words.filter((word) => word.startsWith('--') && !options.includes(` ${word.split('=')[0]} `));
      if (!help.startsWith(`Usage: cairn ${command}`) || unknown.length > 0) wrong.push(`${page}: ${words.join(' ')}`);
    }
    expect(wrong).toEqual([]);
  });

  it('have scripts and tests that there are', () => {
    const { scripts } = JSON.parse(readProjectFile('package.json'));
    const wrong = inText.filter(({ words: [program, verb, name, path] }) => {
      if (program === 'npm') return verb === 'run' && !(name! in scripts);
      return program === 'npx' && path?.startsWith('test/') && !projectFiles().some((file) => file.startsWith(path));
    });
    expect(wrong).toEqual([]);
  });

  it('say all flags of the server', async () => {
    const flagsIn = (text: string) => [...new Set(text.match(/(?<=[ `])--[a-z-]+/g))].sort();
    const table = readProjectFile('docs/OPERATING.md').match(/^\| `--.*? \|/gm)!;
    const options = (await helpOf('serve')).match(/^ {2}(-h, )?--[a-z-]+/gm)!;
    expect(flagsIn(table.join())).toEqual(flagsIn(options.join()).filter((flag) => flag !== '--help'));
  });
});

describeWith('the page of docs/BROWSER.md', 'chromium', browserProgram, (program) => {
  it('has types, and works', async () => {
    const project = await mkdtemp(join(tmpdir(), 'cairn-page-'));
    const server = await startCairnServer(['--data', join(project, 'data'), '--cors-origin', '*']);
    try {
      await mkdir(join(project, 'node_modules'));
      await symlink(projectRoot, join(project, 'node_modules/cairn'));
      const told = "await fetch('/report', { method: 'POST', body: document.body.textContent });";
      const code = exampleWith('document.body', 'docs/BROWSER.md').replaceAll(defaultUrl, server.url);
      await writeFile(join(project, 'page.ts'), `${code}${told}`);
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

/** Of a page's project, as the document says: without the types of Node. */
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
