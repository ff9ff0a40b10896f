// Runs a real vitest on a small project whose tests hang, skip and replay seeds, and judges its report as CI does.

import { execFile } from 'node:child_process';
import { cp, mkdir, symlink, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { projectRoot } from '../support/runner/project-root.js';
import { withDirectory } from '../support/stores/local-store.js';
import { failedSeedLines } from './soak-plan.js';
import { parseTestList } from './test-lists.js';
import { judge } from './verdict.js';
import { readReport } from './vitest-report.js';

const support = [
  'simulation/it-random',
  'simulation/random',
  'servers/server-defaults',
  'runner/project-root',
  'runner/shared',
  'runner/watch-tests',
  'runner/watchdog',
].map((name) => `support/${name}.ts`);
const imports = "import { it } from 'vitest'; import { itRandom } from './support/simulation/it-random.js';\n";

/** Runs one test file. */
function runVitest(code: string, { seeds = '', env = {} } = {}) {
  return withDirectory(async (root) => {
    await mkdir(join(root, 'test'));
    await symlink(join(projectRoot, 'node_modules'), join(root, 'node_modules'));
    for (const path of [...support, 'ci/test-lists.ts', 'ci/tiers.ts', 'ci/vitest-report.ts'])
      await cp(join(projectRoot, 'test', path), join(root, 'test', path));
    const test = { setupFiles: ['test/support/runner/watch-tests.ts'], tags: [{ name: 'random' }], cache: false };
    const config = `import { reportWriter } from './test/ci/vitest-report.ts';
      export default { test: { ...${JSON.stringify(test)}, reporters: [reportWriter('report.json')] } };`;
    await writeFile(join(root, 'vitest.config.mjs'), config);
    await writeFile(join(root, 'test/failed-seeds.txt'), seeds);
    await writeFile(join(root, 'test/a.test.ts'), imports + code);

    const args = ['node_modules/vitest/vitest.mjs', 'run', '--configLoader=runner'];
    const { exitCode, stderr } = await new Promise<{ exitCode: number; stderr: string }>((resolve) => {
      execFile(process.execPath, args, { cwd: root, env }, (error, _, stderr) =>
        resolve({ exitCode: Number(error?.code ?? 0), stderr }),
      );
    });
    const report = readReport(join(root, 'report.json'));
    const stages = [{ name: 'only', exitCode, report }];
    const verdict = judge({
      isAll: false,
      stages,
      filesOnDisk: ['test/a.test.ts'],
      allowedSkips: [],
      failedSeeds: parseTestList(seeds),
    });
    return { ...verdict, files: report?.files, stderr };
  });
}

it('fails a promise that never settles, and a listed seed that fails again', async () => {
  const line = 'test/a.test.ts | random | 77';
  const { passedCount, failures, files } = await runVitest(
    `it('waits', { timeout: 10 }, () => new Promise(() => {}));
     itRandom('random', 3, ({ seed }) => { if (seed === 77) throw new Error('found'); });
     itRandom('fails', 3, ({ seed }) => { if (seed === 2) throw new Error('found'); });`,
    { seeds: line },
  );
  expect(passedCount).toBe(1);
  expect(failures).toEqual(
    [/: waits\n/, /random \(seed 77\)\n/, /: fails\n/].map((want) => expect.stringMatching(want)),
  );
  expect(failedSeedLines(files!)).toContain('test/a.test.ts | fails | 2');
});

it('fails a test that is skipped or still to do', async () => {
  const { failures } = await runVitest(
    "it('works', () => {}); it.skip('is left out', () => {}); it.todo('is planned');",
  );
  expect(failures).toEqual([/is left out.*skipped/, /is planned.*skipped/].map((want) => expect.stringMatching(want)));
});

it('fails a nested hook and an unhandled error, with their causes', async () => {
  const { failures } = await runVitest(
    `import { beforeAll, describe } from 'vitest';
     describe('suite', () => { beforeAll(() => { throw new Error('no server'); }); it('never runs', () => {}); });
     it('forgets a promise', async () => { Promise.reject(new Error('lost')); await new Promise(setImmediate); });`,
  );
  expect(failures).toEqual(
    [/outside its tests\nError: no server/, /unhandled Error: lost/].map((want) => expect.stringMatching(want)),
  );
});

it.each([
  {
    name: 'skips its suites by name if it is absent',
    folder: '/nowhere',
    passedCount: 0,
    skips: [/published.*seeds/, /other/],
    failures: [],
  },
  {
    name: 'must have every file if it exists',
    folder: 'test',
    passedCount: 1,
    skips: [],
    failures: [/absent.json is missing/],
  },
])('the shared folder $name', async ({ folder, passedCount, skips, failures }) => {
  const verdict = await runVitest(
    `import { describeShared } from './support/runner/shared.js';
     describeShared('published', 'failed-seeds.txt', () => it('reads', () => {}));
     describeShared('other', 'absent.json', () => it('reads', () => {}));`,
    { env: { CAIRN_SHARED: folder, CAIRN_REQUIRE_ALL: '1' } },
  );
  const matching = (patterns: RegExp[]) => patterns.map((want) => expect.stringMatching(want));
  expect(verdict).toMatchObject({ passedCount, skips: matching(skips), failures: matching(failures) });
});

it('fails a synchronous loop, and prints its seed', async () => {
  const { failures, stderr } = await runVitest("itRandom('spins', 3, ({ seed }) => { while (seed === 2); });", {
    env: { CAIRN_BLOCKED_SECONDS: '3' },
  });
  expect(failures).not.toEqual([]);
  expect(stderr).toContain('\ntest/a.test.ts | spins | 2\n');
});

it('treats a missing or truncated report as no report', () =>
  withDirectory(async (root) => {
    const path = join(root, 'report.json');
    expect(readReport(path)).toBeUndefined();
    await writeFile(path, '{"files":[');
    expect(readReport(path)).toBeUndefined();
  }));
