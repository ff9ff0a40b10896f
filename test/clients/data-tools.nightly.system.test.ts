// Runs the lines of docs/guides/data-tools.md, and README's query, in the real tools. Only the ports and the names of the data differ
// from the pages. The tools inherit no environment, and their token has only the namespace `ml`, or for writes `team/ml`.
// The tests run in order.

import { mkdir, readdir, readFile, symlink, writeFile } from 'node:fs/promises';
import { delimiter, dirname, join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it, onTestFinished } from 'vitest';
import { password } from '../support/access/accounts.js';
import { useAuthority } from '../support/network/certificates.js';
import { documentedS3Proxy } from '../support/network/documented-proxies.js';
import { freePorts } from '../support/network/free-ports.js';
import { type CairnServerProcess, cairnScript, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { readProjectFile } from '../support/runner/source-tree.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { hasMaven, hasVersion } from './build-tools/workbench.js';
import {
  clientsDirectory,
  goProgram,
  installed,
  mavenJars,
  pythonCommand,
  pythonProgram,
  type Ran,
  run,
} from './toolchains.js';

const guide = readProjectFile('docs/guides/data-tools.md');
/** More than a page of a listing. */
const fileCount = 1050;
const sum = (fileCount * (fileCount + 1)) / 2;
const scripts = join(clientsDirectory, 'data-tools');
const dataSets = ['sales', 'orders', 'heights'];
const noDownloads = 'SET autoinstall_known_extensions = false;';

interface Example {
  readonly language: string;
  readonly code: string;
}

function examplesIn(page: string, heading: string, level = '##'): Example[] {
  const section = page.split(/^(?=##+ )/m).find((text) => text.startsWith(`${level} ${heading}\n`)) ?? '';
  return [...section.matchAll(/^```(\w*)\n(.*?)^```$/gms)].map(([, language, code]) => ({
    language: language!,
    code: code!,
  }));
}

const names = [
  'DuckDB',
  'Polars',
  'PyArrow',
  'DataFusion',
  'Delta Lake',
  'Zarr',
  'obstore',
  'boto3',
  'rclone',
  'AWS CLI',
];
const tools = names.flatMap((name) => examplesIn(guide, name).map((example) => ({ name, ...example })));
type Tool = (typeof tools)[number];
const toolNamed = (name: string) => tools.findLast((tool) => tool.name === name)!;
const [serve, store, credentials] = examplesIn(guide, 'Set up') as [Example, Example, Example];
const [writeCredentials, writeAndQuery] = examplesIn(guide, 'Write') as [Example, Example];
const [versions] = examplesIn(guide, 's3fs') as [Example];
const writerNames = [...guide.matchAll(/^### (.*)$/gm)].map(([, name]) => name!);
const writer = (name: string) => examplesIn(guide, name, '###')[0]!;
const tlsSetting = (name: string) => new RegExp(`^\\| [\\w, ]*${name}[\\w, ]* \\| \`(.*)\` \\|$`, 'm').exec(guide)![1]!;

/** The folder that each of these writers fills with sales.parquet, and the lines that then read its rows back into `copy/`. */
const tableWriters = {
  Polars: ['polars', 'pl.read_parquet("s3://files/ml/polars/").write_parquet("copy/sales.parquet")'],
  PyArrow: ['arrow', 'ds.write_dataset(ds.dataset("files/ml/arrow", filesystem=s3), "copy", format="parquet")'],
  'Delta Lake': [
    'delta',
    `from deltalake import DeltaTable
pq.write_table(DeltaTable("s3://files/ml/delta").to_pyarrow_table(engine="datafusion"), "copy/sales.parquet")`,
  ],
  PyIceberg: ['iceberg', 'pq.write_table(catalog.load_table("shop.sales").scan().to_arrow(), "copy/sales.parquet")'],
  Spark: ['spark', 'spark.read.parquet("s3a://files/ml/spark").write.parquet("copy/spark")'],
} as const;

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
  'AWS CLI': 'aws s3 sync sales s3://trees/ml/sales@2/new',
};

/** Points an example at another place, such as `files/ml/large/*`, where the star stands for its data set. */
function reading(tool: Tool, place: string): Tool {
  const [, bucket, key] = /^(\w+)\/(.*)$/.exec(place)!;
  const code = tool.code
    .replace(/\btrees\b/g, bucket!)
    .replace(/ml\/(\w+)@\d/g, (_, dataSet) => key!.replace('*', dataSet));
  return { ...tool, code };
}

const hasPrograms =
  [pythonCommand, 'rclone', 'go', 'keytool', 'caddy'].every(installed) &&
  hasMaven() &&
  hasVersion(/^aws-cli\/2\./, 'aws', '--version');

const needs = `${pythonCommand}, rclone, Go, Maven 3.10 on Java 25, Caddy and the AWS CLI 2`;

describeWith('the data tools', needs, hasPrograms || undefined, () => {
  const directory = suiteDirectory('data-tools');
  const authority = useAuthority();
  let server: CairnServerProcess;
  let ports: readonly number[];
  let scheme = 'http';
  let namespace = 'ml';
  let path: string;
  let variables: Record<string, string> = {};

  function here(code: string): string {
    const local = code
      .replace(/127\.0\.0\.1:900([01])/g, (_, at) => `127.0.0.1:${ports[at]}`)
      .replace(/\bml(?=[/=])/g, namespace);
    if (scheme === 'http') return local;
    return local
      .replaceAll('http://', 'https://')
      .replace(/, (USE_SSL false|allow_http=True)| AWS_ALLOW_HTTP=true/g, '')
      .replace('CREATE SECRET', `${tlsSetting('DuckDB')} $&`);
  }

  function execute({ language, code }: Example, codes = [0]): Promise<Ran> {
    const env = {
      PATH: path,
      HOME: directory,
      LANG: 'C.UTF-8',
      CAIRN_SERVER: here('http://127.0.0.1:9000'),
      AWS_ENDPOINT_URL: here('http://127.0.0.1:9001'),
      AWS_EC2_METADATA_DISABLED: 'true',
      MLFLOW_DISABLE_TELEMETRY: 'true',
      SPARK_LOCAL_IP: '127.0.0.1',
      PYSPARK_SUBMIT_ARGS: '--conf spark.ui.enabled=false pyspark-shell',
      TMPDIR: directory,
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
    const lines = (await shell(`${code}\nenv`)).matchAll(/^((?:AWS|SSL|JAVA)_\w+)=(.*)$/gm);
    variables = Object.fromEntries([...lines].map(([, name, value]) => [name, value]));
  }

  async function start(data: string, ...flags: string[]): Promise<void> {
    const documented = here(serve.code).trim().split(' ').slice(2);
    const args = [...documented, '--data', join(directory, data), '--workers', '2', ...flags];
    server = await startCairnServer(args, { ownProcess: true });
  }

  /** Runs `use` with the variables with which the guide makes this tool trust the CA. */
  async function trusting<T>(name: string, use: () => Promise<T>): Promise<T> {
    const keys = variables;
    if (scheme === 'https' && name !== 'DuckDB') await source(tlsSetting(name));
    return use().finally(() => {
      variables = keys;
    });
  }

  /** Runs the tool, and compares its result with the local copy of the data. */
  async function expectRight(tool: Tool, local: string, total: number): Promise<void> {
    const lines = (await execute(tool)).stdout.trimEnd().split('\n');
    const files = new Map<string, Buffer>();
    for (const name of await readdir(join(directory, local), { recursive: true }))
      if (name.endsWith('.parquet')) files.set(name, await readFile(join(directory, local, name)));
    if (tool.language === 'sh') await shell(`diff -r -x .cairn copy ${local} && rm -r copy`);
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
    await symlink(authority.ca, join(directory, 'ca.pem'));
    await shell(`
      duckdb -c "INSTALL '$(find ${dirname(environment)}/lib -name httpfs.duckdb_extension)'"
      python ${scripts}/write_data.py large ${fileCount}
      python ${scripts}/write_data.py small 3`);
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
    afterAll(() => server.stop());

    it('have their lines in the guide, and no others', () => {
      expect([...new Set(tools.map(({ name }) => name))]).toEqual(names);
      expect([...writerNames].sort()).toEqual(
        [...Object.keys(tableWriters), 'Zarr', 'MLflow', 'AWS CLI', 'rclone', 'Go'].sort(),
      );
      expect(guide.match(/^```\w/gm)).toHaveLength(tools.length + writerNames.length + 6);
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
          const log = await shell(
            `rclone ${verb} -v cairn:${bucket}/${key} ${to} 2>&1 && diff -r -x .cairn ${from} ${to}`,
          );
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

    it('the AWS CLI notices a change of equal size', async () => {
      const { code } = reading(toolNamed('AWS CLI'), 'trees/ml/aws@latest');
      await shell(`
        mkdir aws && printf first > aws/a.txt && cairn sync aws --name ml/aws
        ${code}
        sleep 1 # S3 has times in whole seconds.
        printf other > aws/a.txt && cairn sync aws --name ml/aws
        ${code}
        diff -r -x .cairn aws copy && rm -r copy`);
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
        const code = `${tool.code.replace(/^(print|for|rclone copy|aws).*/ms, '')}${write}`;
        expect(await errorOf(reading({ ...tool, code }, place))).toMatch(/cairn sync.*cairn file put/);
      });
    });

    describe('over TLS', () => {
      beforeAll(async () => {
        await server.stop();
        await start('data', '--tls-cert', authority.server.cert, '--tls-key', authority.server.key);
        scheme = 'https';
        const { AWS_ENDPOINT_URL, AWS_ALLOW_HTTP, ...keys } = variables;
        variables = keys;
      });

      it.each(tools)('$name, in $language, trusts the CA with the setting of the guide', (tool) =>
        trusting(tool.name, () => expectRight(reading(tool, 'trees/ml/large/*@latest'), 'large/sales', sum)),
      );
    });
  });

  describe.each(['http', 'https'])('write over %s', (protocol) => {
    let [jars, transfers, rootToken] = ['', '', ''];

    /** Runs commands of Cairn as the admin. */
    const asAdmin = (code: string) => shell(`export CAIRN_TOKEN=${rootToken} CAIRN_CA=ca.pem\n${code}`);
    const runAs = (name: string, code: string, language = writer(name).language) =>
      trusting(name, async () => (await execute({ language, code })).stdout);

    /** Fetches the folder into `stored/`, without S3. */
    const fetchStored = (folder: string) =>
      asAdmin(`cairn file snapshot ml/${folder} ml/${folder} && cairn checkout ml/${folder} stored --export`);

    async function callCount(call: string): Promise<number> {
      const metrics = await asAdmin('curl -fsS --cacert ca.pem --oauth2-bearer $CAIRN_TOKEN $CAIRN_SERVER/metrics');
      return Number(new RegExp(`^cairn_calls_total.*method="${call}",code="ok"} (\\d+)`, 'm').exec(metrics)?.[1] ?? 0);
    }

    /** Fails unless the server gets each of these calls several times meanwhile. */
    async function expectParts<T>(write: () => Promise<T>, calls = ['UploadPart']): Promise<T> {
      const before = await Promise.all(calls.map(callCount));
      const result = await write();
      for (const [at, call] of calls.entries())
        await expect.poll(() => callCount(call), { message: call }).toBeGreaterThan(before[at]! + 1);
      return result;
    }

    beforeAll(async () => {
      [scheme, namespace, variables] = [protocol, 'team/ml', {}];
      jars = (await mavenJars('data-tools')).join(',');
      transfers = await goProgram('s3-transfers', './s3-transfers');
      rootToken = await shell(`
        python ${scripts}/write_inputs.py
        cairn user add root --role admin --data written <<< '${password}' >&2
        cairn token create --account root --data written`).then((text) => text.trim());
      const tls = scheme === 'https' ? ['--tls-cert', authority.server.cert, '--tls-key', authority.server.key] : [];
      await start('written', /Add `(.*?)` to the server's flags/.exec(guide)![1]!, ...tls);
      await source(`
        export CAIRN_TOKEN=${rootToken} CAIRN_CA=ca.pem
        ${credentials.code.replace(/.*/, writeCredentials.code)}
        ${toolNamed('rclone').code.split('\n')[0]}`);
    });
    beforeEach(() => shell('rm -rf copy stored ca.jks && mkdir copy').then(() => {}));
    afterAll(async () => {
      await server.stop();
      await shell('rm -rf written models catalog.db mlflow.db');
    });

    it('DuckDB writes, and queries the snapshot', async () => {
      const [secret] = writeAndQuery.code.split('\n');
      const readBack = `duckdb -c "$secret; COPY (FROM 's3://files/ml/report/**/*.parquet') TO 'copy/sales.parquet'"`;
      expect(await expectParts(() => asAdmin(writeAndQuery.code))).toContain(`${(140_000 * 139_999) / 2 - 45}`);
      await shell(`${secret}\n${readBack}`);
      await fetchStored('report');
      await shell(`python ${scripts}/compare_sales.py copy stored`);
    });

    async function expectTable(name: string, folder: string, lines: string, calls?: string[]): Promise<void> {
      // Maven has fetched the connector that the guide names.
      const code = lines.replace(/jars\.packages": "[\w.]+:(.*):(.*)"/, (_, artifact, version) => {
        expect(jars).toContain(`/${artifact}-${version}.jar`);
        return `jars": "${jars}"`;
      });
      await expectParts(() => runAs(name, code), calls);
      await fetchStored(folder);
      await shell(`python ${scripts}/compare_sales.py copy stored`);
    }

    it.each(Object.entries(tableWriters))('%s writes a table, and reads it back', (name, [folder, readBack]) =>
      expectTable(name, folder, writer(name).code + readBack),
    );

    // With its default input stream, Hadoop copies a file of any size in one call.
    it("Spark with Hadoop's classic input stream renames by copying ranges", () => {
      const code = (writer('Spark').code + tableWriters.Spark[1])
        .replace('map={', '$&"spark.hadoop.fs.s3a.input.stream.type": "classic",')
        .replaceAll('ml/spark', 'ml/classic');
      return expectTable('Spark', 'classic', code, ['UploadPart', 'UploadPartCopy']);
    });

    it('Delta Lake loses no row of two concurrent appenders', async () => {
      const append = (rows: string) =>
        writer('Delta Lake')
          .code.replace('ml/delta', 'ml/appended')
          .replace('pq.read_table("sales.parquet")', `pyarrow.table({"total": [total]})`)
          .replace(/^write_deltalake/m, `import pyarrow\nfor total in ${rows}: $&`);
      await runAs('Delta Lake', append('[0]'));
      // Each waits for the other, and then races it for every commit.
      const meet = (own: string, other: string) =>
        `import deltalake, os, time\nos.mkdir("copy/${own}")\nwhile not os.path.exists("copy/${other}"): time.sleep(0.01)\n`;
      await trusting('Delta Lake', () =>
        Promise.all(
          [meet('a', 'b') + append('range(1, 11)'), meet('b', 'a') + append('range(11, 21)')].map((code) =>
            execute({ language: 'python', code }),
          ),
        ),
      );
      const read = `from deltalake import DeltaTable
table = DeltaTable("s3://files/ml/appended")
print([table.version(), sorted(table.to_pyarrow_table(engine="datafusion")["total"].to_pylist())])`;
      expect(JSON.parse(await runAs('Delta Lake', read))).toEqual([20, [...Array(21).keys()]]);
    });

    it('PyIceberg cannot read a snapshot once its folder is gone', async () => {
      await asAdmin('cairn file mv ml/iceberg ml/moved');
      const code = `${writer('PyIceberg').code.replace(/^catalog\.create.*/ms, '')}
import sqlite3
from pyiceberg.table import StaticTable
[(location,)] = sqlite3.connect("catalog.db").execute("SELECT metadata_location FROM iceberg_tables")
table = StaticTable.from_metadata(location.replace("files/ml/iceberg", "trees/ml/iceberg@1"), s3)
table.scan().to_arrow()`;
      const error = await trusting('PyIceberg', () => errorOf({ language: 'python', code }));
      expect(error).toMatch(/FileNotFoundError.*files\/team\/ml\/iceberg/);
    });

    it('Zarr writes an array, and replaces it with one large chunk', async () => {
      const { code } = writer('Zarr');
      const compare = (place: string) =>
        `assert numpy.array_equal(zarr.open_array("${place}", mode="r")[:], numpy.load("heights.npy"))\n`;
      await runAs('Zarr', code + compare('s3://files/ml/zarr'));
      const again = code.replace(/\)\n$/, ', chunks=(14_000_000,), overwrite=True)\n');
      await expectParts(() => runAs('Zarr', again + compare('s3://files/ml/zarr')));
      await fetchStored('zarr');
      await runAs('Zarr', `import numpy, zarr\n${compare('stored')}`);
      expect(await shell('find stored -type f | sort')).toBe('stored/c/0\nstored/zarr.json\n');
    });

    it('MLflow logs an artifact, and downloads it', async () => {
      const readBack = 'mlflow.artifacts.download_artifacts(run_id=run.info.run_id, dst_path="copy")';
      await expectParts(() => runAs('MLflow', writer('MLflow').code + readBack));
      await fetchStored('mlflow');
      await shell('cmp model.bin copy/model.bin && cmp model.bin stored/*/artifacts/model.bin');
    });

    it('the AWS CLI syncs a folder, and moves a large file', async () => {
      await expectParts(() => runAs('AWS CLI', writer('AWS CLI').code), ['UploadPart', 'UploadPartCopy']);
      await runAs('AWS CLI', 'aws s3 sync s3://files/ml/models copy && test ! -e copy/model.bin');
      await runAs('AWS CLI', 'aws s3 cp s3://files/ml/released/model.bin copy/ && diff -r models copy');
      await fetchStored('released');
      await shell('cmp model.bin stored/model.bin');
    });

    it('rclone syncs a folder, and then sends only what has changed', async () => {
      const sync = async () => {
        const log = await runAs('rclone', `${writer('rclone').code.trim()} -v 2>&1`);
        return [...log.matchAll(/INFO +: (.*): (Copied|Deleted|Updated)/g)].map(([, name, verb]) => `${verb} ${name}`);
      };
      expect(await expectParts(sync)).toHaveLength(3);
      expect(await sync()).toEqual([]);
      await shell('printf other > models/a*/100* && rm models/empty');
      expect(await sync()).toEqual(['Copied a b+c/100% 日本.txt', 'Deleted empty']);
      await runAs('rclone', 'rclone copy cairn:files/ml/mirror copy');
      await fetchStored('mirror');
      await shell('diff -r models copy && diff -r models stored');
    });

    it.each(['transfermanager', 'manager'])("Go's %s uploads and downloads", async (manager) => {
      const program = readProjectFile('test/clients/go/s3-transfers/main.go');
      for (const line of writer('Go').code.split('\n')) expect(program).toContain(line);
      const transfer = (file: string) =>
        runAs(
          'Go',
          `${transfers} ${manager} ml/${manager}/${file} ${file} copy/${file} && cmp ${file} copy/${file}`,
          'sh',
        );
      await expectParts(() => transfer('model.bin'));
      await transfer('.duckdbrc');
      await fetchStored(manager);
      await shell('diff -r copy stored');
    });

    it('s3fs reads the versions that overwrites add, until a delete hides them', async () => {
      const put = (text: string) => runAs('AWS CLI', `printf ${text} | aws s3 cp - s3://files/ml/notes.txt`);
      const read = () => runAs('s3fs', versions.code, 'python');
      await put('first');
      await put('second');
      expect(await read()).toBe("2 b'second'\n1 b'first'\n");
      await runAs('AWS CLI', 'aws s3 rm s3://files/ml/notes.txt');
      await put('third');
      expect(await read()).toBe("3 b'third'\n");
    });

    if (protocol === 'http')
      it("the manual's Caddy passes parts, and leaves a compressed object as it is", async () => {
        const proxy = await documentedS3Proxy(ports[0]!, ports[1]!, authority.server);
        onTestFinished(() => proxy.stop());
        await expectParts(() =>
          shell(`
            export AWS_ENDPOINT_URL=${proxy.url} AWS_CA_BUNDLE=ca.pem
            gzip -1 < heights.npy > copy/heights.gz
            aws s3 cp --content-encoding gzip copy/heights.gz s3://files/ml/heights.gz
            curl -fsS --cacert ca.pem "$(aws s3 presign s3://files/ml/heights.gz)" | cmp - copy/heights.gz`),
        );
      });

    it('the credentials write nothing outside their namespace', async () => {
      const code = 'aws s3 cp .duckdbrc s3://files/team/other';
      expect(await trusting('AWS CLI', () => errorOf({ language: 'sh', code }))).toMatch(/AccessDenied/);
    });
  });
});
