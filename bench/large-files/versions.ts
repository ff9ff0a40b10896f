// The space that a version of an edited file takes with each chunk size, beside restic. It counts only bytes, so it needs
// no quiet machine.

import { mkdir, readFile, rm, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { mib } from '../../src/base/units.js';
import { type EditedContent, writeVersions } from '../../test/support/content/delta-shapes.js';
import { bytesIn } from '../less-data/corpus.js';
import { cairn, spawnCairn } from '../processes.js';
import { describeMissing, missingPrograms, type Program } from '../programs.js';
import { formatNumber } from '../report.js';
import { run } from './content.js';

interface Shape extends EditedContent {
  readonly needs: Program;
}

/** The size of a store's directory after the first version, and its mean growth for each later one. */
interface Space {
  readonly firstBytes: number;
  readonly laterBytes: number;
}

interface Subject {
  readonly name: string;
  measure(directory: string, versions: readonly string[]): Promise<Space>;
}

const databaseRowsCount = 200_000;

/** Each edit updates rows that are scattered over the table, and are the same in every run. */
function database(updatedCount: number): Shape {
  const ids = (edit: number) =>
    `SELECT 1 + (value * value * 7919 + value * ${edit} * 104729) % ${databaseRowsCount} FROM generate_series(1, ${updatedCount})`;
  const rows = `SELECT value, 0, hex(sha3(value, 512)) || hex(sha3(-value, 512)) FROM generate_series(1, ${databaseRowsCount})`;
  return {
    name: `${updatedCount} updated rows of ${formatNumber(databaseRowsCount)} in SQLite`,
    needs: 'sqlite3',
    create: [`sqlite3 content 'CREATE TABLE t (id INTEGER PRIMARY KEY, n, body); INSERT INTO t ${rows}'`],
    edits: [1, 2, 3].map((edit) => `sqlite3 content 'UPDATE t SET n = n + 1 WHERE id IN (${ids(edit)})'`),
  };
}

function cairnWith(command: 'sync' | 'file put', average: string): Subject {
  return {
    name: `\`${command}\`, ${average.replace(/\d+/, '$& ')}`,
    async measure(directory, versions) {
      const data = join(directory, 'data');
      const server = await spawnCairn(data, [`--chunking=fastcdc:${average}`]);
      const env = { ...process.env, XDG_CACHE_HOME: join(directory, 'cache') };
      const call = (...args: string[]) => run(process.execPath, [cairn, ...args, '--server', server.url], { env });
      const save = (folder: string) =>
        call(...command.split(' '), command === 'sync' ? folder : join(folder, 'content'), '--name', 'a');
      return spaceOf(versions, save, () => call('gc').then(() => bytesIn(data))).finally(() => server.close());
    },
  };
}

const restic: Subject = {
  name: 'restic',
  async measure(directory, versions) {
    const repository = join(directory, 'repository');
    const env = { ...process.env, RESTIC_REPOSITORY: repository, RESTIC_PASSWORD: 'x' };
    await run('restic', ['init', '--no-cache'], { env });
    const save = (cwd: string) => run('restic', ['backup', '--no-cache', '--force', 'content'], { env, cwd });
    return spaceOf(versions, save, () => bytesIn(repository));
  },
};

async function spaceOf(
  [first, ...later]: readonly string[],
  save: (folder: string) => Promise<unknown>,
  storedBytes: () => Promise<number>,
): Promise<Space> {
  await save(first!);
  const firstBytes = await storedBytes();
  for (const folder of later) await save(folder);
  return { firstBytes, laterBytes: ((await storedBytes()) - firstBytes) / later.length };
}

/** `casesPath` is that of sdk/delta-cases.json. A quick run measures one shape with one chunk size. */
export async function storedVersions(directory: string, casesPath: string, isQuick: boolean): Promise<string> {
  const cases: Shape[] = JSON.parse(await readFile(casesPath, 'utf8')).shapes;
  const shapes = isQuick ? cases.slice(-1) : [...cases, database(10), database(100)];
  const missing = missingPrograms([...new Set(shapes.map(({ needs }) => needs)), 'restic']);
  // Averages below 128 KiB apply only to files.
  const own = [
    ...['1MiB', '512KiB', '256KiB', '128KiB'].map((average) => cairnWith('sync', average)),
    ...['512KiB', '64KiB', '16KiB'].map((average) => cairnWith('file put', average)),
  ];
  const subjects = [...(isQuick ? own.slice(0, 1) : own), ...(missing.includes('restic') ? [] : [restic])];
  const rows: { readonly name: string; readonly size: number; readonly spaces: Space[] }[] = [];
  for (const shape of shapes.filter(({ needs }) => !missing.includes(needs))) {
    const cwd = join(directory, 'shape');
    await mkdir(cwd);
    const versions = await writeVersions(shape, cwd);
    const spaces: Space[] = [];
    for (const subject of subjects) spaces.push(await subject.measure(join(cwd, `store-${spaces.length}`), versions));
    rows.push({ name: shape.name, size: (await stat(join(cwd, 'content'))).size, spaces });
    await rm(cwd, { recursive: true });
  }
  const table = (title: string, figure: keyof Space) => [
    `| ${title} | file | ${subjects.map(({ name }) => name).join(' | ')} |`,
    `|---|---:|${'---:|'.repeat(subjects.length)}`,
    ...rows.map(({ name, size, spaces }) => {
      const cells = [size, ...spaces.map((space) => space[figure])].map((bytes) => formatNumber(bytes / mib));
      return `| ${name} | ${cells.join(' | ')} |`;
    }),
    '',
  ];
  return [
    '## Large files: the space of a version, by chunk size',
    '',
    "Each cell has a new store, which gets a file and three edits of it. The columns name the command, and the average of the server's `--chunking fastcdc:AVERAGE`. The figures are the size of the data directory after `cairn gc`, without the reserve, or of restic's repository. A later version is the mean of the three. Both programs compress. restic chooses its chunk boundaries at random for each repository, so its figures vary between runs. All shapes but the last two are those of [delta-cases.json](../sdk/delta-cases.json).",
    '',
    ...table('MiB for each later version', 'laterBytes'),
    ...table('MiB for the first version', 'firstBytes'),
    ...missing.map((name) => `${describeMissing(name)}\n`),
  ].join('\n');
}
