// Runs the lines of docs/guides/data-tools.md, and README's query, in the real tools. Only the ports and the names of the data differ
// from the pages. The tools inherit no environment, and their token can read only the namespace `ml`. The tests run in order.

import { mkdir, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { delimiter, dirname, join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { password } from '../support/access/accounts.js';
import { useAuthority } from '../support/network/certificates.js';
import { freePorts } from '../support/network/free-ports.js';
import { type CairnServerProcess, cairnScript, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { readProjectFile } from '../support/runner/source-tree.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { clientsDirectory, installed, pythonProgram, type Ran, run } from './toolchains.js';

const guide = readProjectFile('docs/guides/data-tools.md');
/** More than a page of a listing. */
const fileCount = 1050;
const sum = (fileCount * (fileCount + 1)) / 2;
const writeData = join(clientsDirectory, 'data-tools/write_data.py');
const dataSets = ['sales', 'orders', 'heights'];
const noDownloads = 'SET autoinstall_known_extensions = false;';

interface Example {
  readonly language: string;
  readonly code: string;
}

function examplesIn(page: string, heading: string): Example[] {
  const section = page.split(/^## /m).find((text) => text.startsWith(`${heading}\n`)) ?? '';
  return [...section.matchAll(/^```(\w*)\n(.*?)^```$/gms)].map(([, language, code]) => ({
    language: language!,
    code: code!,
  }));
}

const names = ['DuckDB', 'Polars', 'PyArrow', 'DataFusion', 'Delta Lake', 'Zarr', 'obstore', 'boto3', 'rclone'];
const tools = names.flatMap((name) => examplesIn(guide, name).map((example) => ({ name, ...example })));
type Tool = (typeof tools)[number];
const toolNamed = (name: string) => tools.findLast((tool) => tool.name === name)!;
const [serve, store, credentials] = examplesIn(guide, 'Set up') as [Example, Example, Example];

/** A response to HEAD has no body, so some tools know only the status. */
const gone = /VersionGone|it was removed|\b410\b/;

/** Each line continues the tool's last example. */
const writes = {
  DuckDB: `duckdb.sql("COPY (SELECT 1) TO 's3://trees/ml/sales@2/new.parquet'")`,
  Polars: 'pl.DataFrame({"total": [1]}).write_parquet("s3://trees/ml/sales@2/new.parquet")',
  PyArrow: 'with s3.open_output_stream("trees/ml/sales@2/new.txt") as file: file.write(b"new")',
  DataFusion: `context.sql("COPY (SELECT 1) TO 's3://trees/ml/sales@2/new.parquet'").collect()`,
  'Delta Lake': 'orders.delete()',
  Zarr: 'zarr.open_array("s3://trees/ml/heights@1", mode="r+")[0] = 1',
  obstore: 'store.put("new.txt", b"new")',
  boto3: 's3.put_object(Bucket="trees", Key="ml/sales@2/new.txt", Body=b"new")',
  rclone: 'rclone copy sales cairn:trees/ml/sales@2/new',
};

/** Points an example at another place, such as `files/ml/large/*`, where the star stands for its data set. */
function reading(tool: Tool, place: string): Tool {
  const [, bucket, key] = /^(\w+)\/(.*)$/.exec(place)!;
  const code = tool.code
    .replace(/\btrees\b/g, bucket!)
    .replace(/ml\/(\w+)@\d/g, (_, dataSet) => key!.replace('*', dataSet));
  return { ...tool, code };
}

describeWith('the data tools', 'python3 and rclone', installed('python3') && installed('rclone'), () => {
  const directory = suiteDirectory('data-tools');
  const authority = useAuthority();
  let server: CairnServerProcess;
  let ports: readonly number[];
  let scheme = 'http';
  let path: string;
  let variables: Record<string, string> = {};

  const here = (code: string) =>
    code.replace(/127\.0\.0\.1:900([01])/g, (_, at) => `127.0.0.1:${ports[at]}`).replaceAll('http://', `${scheme}://`);

  function execute({ language, code }: Example, codes = [0]): Promise<Ran> {
    const env = {
      PATH: path,
      HOME: directory,
      LANG: 'C.UTF-8',
      CAIRN_SERVER: here('http://127.0.0.1:9000'),
      AWS_ENDPOINT_URL: here('http://127.0.0.1:9001'),
      AWS_EC2_METADATA_DISABLED: 'true',
      ...variables,
    };
    const commands: Record<string, [string, ...string[]]> = {
      sh: ['bash', '--norc', '-euo', 'pipefail', '-c', code],
      sql: ['duckdb', '-csv', '-noheader', '-c', code],
      python: ['python', '-c', code.replace('import duckdb\n', `$&duckdb.sql("${noDownloads}")\n`)],
    };
    const [program, ...args] = commands[language]!;
    return run(program, args.map(here), codes, { cwd: directory, env });
  }
  const shell = async (code: string) => (await execute({ language: 'sh', code })).stdout;
  const errorOf = async (example: Example) => (await execute(example, [1, 3])).stderr;

  /** Keeps the variables that the commands export. */
  async function source(code: string): Promise<void> {
    const lines = (await shell(`${code}\nenv`)).matchAll(/^((?:AWS|SSL)_\w+)=(.*)$/gm);
    variables = Object.fromEntries([...lines].map(([, name, value]) => [name, value]));
  }

  async function start(data: string, ...flags: string[]): Promise<void> {
    const documented = here(serve.code).trim().split(' ').slice(2);
    const args = [...documented, '--data', join(directory, data), '--workers', '2', ...flags];
    server = await startCairnServer(args, { ownProcess: true });
  }

  /** Runs the tool, and compares its result with the local copy of the data. */
  async function expectRight(tool: Tool, local: string, total: number): Promise<void> {
    const lines = (await execute(tool)).stdout.trimEnd().split('\n');
    const files = new Map<string, Buffer>();
    for (const name of await readdir(join(directory, local), { recursive: true }))
      if (name.endsWith('.parquet')) files.set(name, await readFile(join(directory, local, name)));
    if (tool.name === 'rclone') await shell(`diff -r copy ${local} && rm -r copy`);
    else if (tool.name === 'obstore')
      expect(lines.sort()).toEqual([...files].map(([name, { length }]) => `${name} ${length}`).sort());
    else if (tool.name === 'boto3') {
      await writeFile(join(directory, 'urls'), lines.map((url, at) => `url = ${url}\noutput = got/${at}\n`).join(''));
      await shell(`curl -fsS --fail-early --create-dirs --cacert ${authority.ca} --config urls`);
      const got = new Map<string, Buffer>();
      for (const [at, url] of lines.entries()) {
        const key = decodeURIComponent(new URL(url).pathname);
        got.set(key.slice(key.indexOf('year=')), await readFile(join(directory, `got/${at}`)));
      }
      expect(lines).toHaveLength(files.size);
      expect([...files].filter(([name, bytes]) => !got.get(name)?.equals(bytes))).toEqual([]);
    } else expect(lines.at(-1)).toBe(`${total}`);
  }

  beforeAll(async () => {
    ports = await freePorts(2);
    await mkdir(join(directory, 'bin'));
    await symlink(cairnScript, join(directory, 'bin/cairn'));
    const environment = dirname(await pythonProgram('data-tools'));
    path = [join(directory, 'bin'), environment, process.env.PATH].join(delimiter);
    await writeFile(join(directory, '.duckdbrc'), noDownloads);
    await shell(`
      duckdb -c "INSTALL '$(find ${dirname(environment)}/lib -name httpfs.duckdb_extension)'"
      python ${writeData} large ${fileCount}
      python ${writeData} small 3`);
  });

  afterAll(() => server?.stop());

  describe('without accounts', () => {
    beforeAll(async () => {
      await start('open-data');
      await shell(store.code);
    });
    afterAll(async () => {
      await server.stop();
      await shell('rm -r sales');
    });

    it("answer README's query, without a key", async () => {
      const query = examplesIn(readProjectFile('README.md'), 'Ranges of large files').at(-1)!;
      expect((await execute(query)).stdout).toBe('true\n12,2026\n');
    });

    it("take the guide's arbitrary key", async () => {
      const [, anyKey] = /`(export AWS_ACCESS_KEY_ID=.*?)`/.exec(guide)!;
      await source(credentials.code.replace(/.*/, anyKey!));
      await expectRight(toolNamed('Polars'), 'sales', 12);
    });
  });

  describe('with accounts', () => {
    beforeAll(async () => {
      await shell(`cairn user add root --role admin --data data <<< '${password}'`);
      await start('data');
      await shell(`cairn login --user root <<< '${password}'\n${store.code}`);
      await shell(`
        for name in ${dataSets.join(' ')}; do
          cairn sync large/$name --name ml/large/$name
          cairn file put -r large/$name --name ml/large/$name
          for other in hr/$name ml/removed/$name ml/removed/$name; do cairn trees set $other ml/large/$name; done
          cairn trees rm ml/removed/$name@1
        done
        cairn sync small/orders --name ml/orders
        cairn sync small/heights --name ml/heights`);
      await source(credentials.code);
      await shell(toolNamed('rclone').code.split('\n')[0]!);
    });

    it('have their lines in the guide, and no others', () => {
      expect([...new Set(tools.map(({ name }) => name))]).toEqual(names);
      expect(guide.match(/^```\w/gm)).toHaveLength(tools.length + 3);
    });

    describe.each(tools)('$name, in $language', (tool) => {
      it('runs as the guide has it', () => expectRight(tool, 'sales', tool.code.includes('ml/sales') ? 12 : 1 + 2 + 3));

      it.each(['trees/ml/large/*@1', 'files/ml/large/*'])('reads %s', (place) =>
        expectRight(reading(tool, place), 'large/sales', sum),
      );

      it('fails in another namespace', async () => {
        expect(await errorOf(reading(tool, 'trees/hr/*@1'))).toMatch(/Access.?Denied|Forbidden|PermissionError/i);
      });

      it('fails on a removed version', async () => {
        expect(await errorOf(reading(tool, 'trees/ml/removed/*@1'))).toMatch(gone);
      });
    });

    it.each(['Polars', 'PyArrow', 'DataFusion', 'Delta Lake', 'Zarr'])(
      '%s fails if the version is removed after it was opened',
      async (name) => {
        const tool = reading(toolNamed(name), `trees/ml/${name.split(' ')[0]}/*@1`);
        const [, tree, dataSet] = /(ml\/\w+\/(\w+))@1/.exec(tool.code)!;
        await shell(`cairn sync small/${dataSet} --name ${tree} && cairn trees set ${tree} ml/sales`);
        const remove = `import os\nassert os.system("cairn trees rm ${tree}@1") == 0\nos.write(2, b"opened\\n")\n`;
        const error = await errorOf({ ...tool, code: tool.code.replace(/^print/m, `${remove}$&`) });
        expect(error).toMatch(/^opened$/m);
        expect(error).toMatch(gone);
      },
    );

    it('rclone shows only the namespace of the token', async () => {
      expect(await shell('rclone lsf cairn: && rclone lsf cairn:trees')).toBe('files/\ntrees/\nml/\n');
    });

    describe.each(['copy', 'sync'])('rclone %s', (verb) => {
      it.each([
        ['trees', `ml/${verb}@latest`, 'sync'],
        ['files', `ml/${verb}`, 'file put -r'],
      ])('notices a change of equal size in %s, and copies nothing twice', async (bucket, key, command) => {
        const [from, to] = [`${verb}-${bucket}`, `${verb}-${bucket}-copy`];
        const put = (text: string) =>
          shell(`printf ${text} > '${from}/a b+c.txt' && cairn ${command} ${from} --name ml/${verb}`);
        const copied = async () => {
          const log = await shell(`rclone ${verb} -v cairn:${bucket}/${key} ${to} 2>&1 && diff -r ${from} ${to}`);
          return [...log.matchAll(/INFO +: (.*): Copied/g)].map(([, name]) => name).sort();
        };
        await shell(`mkdir ${from} && echo same > ${from}/same.txt`);
        await put('first');
        expect(await copied()).toEqual(['a b+c.txt', 'same.txt']);
        expect(await copied()).toEqual([]);
        await put('other');
        // Every file of a tree has the time of its version.
        expect(await copied()).toEqual(bucket === 'trees' ? ['a b+c.txt', 'same.txt'] : ['a b+c.txt']);
        expect(await copied()).toEqual([]);
      });
    });

    it('rclone sync deletes nothing when its version was removed', async () => {
      await shell('cp -r sales mirror');
      expect(await errorOf({ language: 'sh', code: 'rclone sync cairn:trees/ml/removed/sales@1 mirror' })).toMatch(
        gone,
      );
      await shell('diff -r sales mirror');
    });

    describe.each(['trees/ml/large/*@1', 'files/ml/large/*'])('a write to %s', (place) => {
      it.each(Object.entries(writes))('by %s names the commands that write', async (name, write) => {
        const tool = toolNamed(name);
        // The lines before the first read set the tool up.
        const code = `${tool.code.replace(/^(print|for|rclone copy).*/ms, '')}${write}`;
        expect(await errorOf(reading({ ...tool, code }, place))).toMatch(/cairn sync.*cairn file put/);
      });
    });

    describe('over TLS', () => {
      beforeAll(async () => {
        await server.stop();
        await start('data', '--tls-cert', authority.server.cert, '--tls-key', authority.server.key);
        await symlink(authority.ca, join(directory, 'ca.pem'));
        scheme = 'https';
        const { AWS_ENDPOINT_URL, AWS_ALLOW_HTTP, ...keys } = variables;
        variables = keys;
      });

      it.each(tools)('$name, in $language, trusts the CA with the setting of the guide', async (tool) => {
        const [, setting] = new RegExp(`^\\| [\\w, ]*${tool.name}[\\w, ]* \\| \`(.*)\` \\|$`, 'm').exec(guide)!;
        const plain = reading(tool, 'trees/ml/large/*@latest').code.replace(/, (USE_SSL false|allow_http=True)/, '');
        const keys = variables;
        if (tool.name !== 'DuckDB') await source(setting!);
        const code = plain.replace('CREATE SECRET', `${setting} $&`);
        await expectRight({ ...tool, code }, 'large/sales', sum).finally(() => {
          variables = keys;
        });
      });
    });
  });
});
