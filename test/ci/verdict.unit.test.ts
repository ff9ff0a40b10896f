import { describe, expect, it } from 'vitest';
import { formatVerdict, judge, type Run, type Stage } from './verdict.js';
import type { FileResult } from './vitest-report.js';

const [a, b] = ['test/a.unit.test.ts', 'test/b.system.test.ts'];

/** A file whose tests have these titles and statuses. */
function file(path: string, statuses: Record<string, string> = { works: 'passed' }): FileResult {
  const tests = Object.entries(statuses).map(([title, status]) => ({ title, fullName: `suite ${title}`, status }));
  return { file: path, hasFailed: tests.some(({ status }) => status === 'failed'), message: '', tests };
}

/** A run whose first stage has passed with file `a`, and whose second one should run file `b`. */
function run(second: Partial<Stage> = {}, lists: Partial<Run> = {}): Run {
  const stages = [
    { name: 'plain', exitCode: 0, files: [file(a)] },
    { name: 'system', exitCode: 0, files: [file(b)], ...second },
  ];
  return { stages, filesOnDisk: [a, b], allowedSkips: [], failedSeeds: [], ...lists };
}

const allowedSkips = [{ file: b, title: 'works', value: 'a reason' }];
const failedSeeds = [{ file: b, title: 'works', value: '7' }];

describe('a run passes', () => {
  it.each([
    { name: 'if all tests pass', run: run(), want: '2 passed, 0 failed, 0 skipped' },
    {
      name: 'with an allowed skip',
      run: run({ files: [file(b, { works: 'skipped' })] }, { allowedSkips }),
      want: '1 passed, 0 failed, 1 skipped',
    },
    {
      name: 'if a test that may be skipped runs',
      run: run({}, { allowedSkips }),
      want: '2 passed, 0 failed, 0 skipped',
    },
    {
      name: 'if a listed seed was replayed',
      run: run({ files: [file(b, { works: 'passed', 'works (seed 7)': 'passed' })] }, { failedSeeds }),
      want: '3 passed, 0 failed, 0 skipped',
    },
  ])('$name', ({ run, want }) => expect(formatVerdict(judge(run))).toBe(want));
});

describe('a run fails', () => {
  const withStatus = (status: string) => ({ files: [file(b, { works: status })] });
  const cases: { name: string; run: Run; want: RegExp[] }[] = [
    { name: 'if a test fails', run: run({ exitCode: 1, ...withStatus('failed') }), want: [/b.system.*suite works/] },
    { name: 'if a test is skipped', run: run(withStatus('skipped')), want: [/works.*skipped/] },
    { name: 'if a test is still to do', run: run(withStatus('todo')), want: [/works.*todo/] },
    {
      name: 'if a test that may be skipped never ends',
      run: run(withStatus('pending'), { allowedSkips }),
      want: [/pending/],
    },
    {
      name: 'if only another file may skip that title',
      run: run(withStatus('skipped'), { allowedSkips: [{ file: a, title: 'works', value: 'a reason' }] }),
      want: [/b.system.*skipped/],
    },
    {
      name: 'if an allowed skip names no test',
      run: run({ files: [file(b, { renamed: 'passed' })] }, { allowedSkips }),
      want: [/allowed-skips.txt names no test/],
    },
    { name: 'if a listed seed was not replayed', run: run({}, { failedSeeds }), want: [/failed-seeds.txt.*\| 7$/] },
    {
      name: 'if a hook fails',
      run: run({ exitCode: 1, files: [{ ...file(b), hasFailed: true, message: 'hook timed out' }] }),
      want: [/hook timed out/],
    },
    { name: 'if a file has no test', run: run({ files: [file(b, {})] }), want: [/ran no test/] },
    { name: 'if a file did not run', run: run({ files: [] }), want: [/did not run \(1\): test\/b/] },
    { name: 'if a file ran twice', run: run({ files: [file(a), file(b)] }), want: [/more than once \(1\): test\/a/] },
    { name: 'if a file is not on disk', run: run({}, { filesOnDisk: [a] }), want: [/not on disk \(1\): test\/b/] },
    {
      name: 'if a report is missing',
      run: run({ files: undefined }),
      want: [/did not run/, /system: wrote no report/],
    },
    { name: 'if a stage is killed', run: run({ exitCode: 137, files: undefined }), want: [/did not run/, /timed out/] },
    { name: 'if a stage times out after its last test', run: run({ exitCode: 124 }), want: [/system: timed out/] },
    { name: 'if only the exit code shows an error', run: run({ exitCode: 1 }), want: [/system: exited with 1/] },
  ];
  it.each(cases)('$name', ({ run, want }) => {
    const verdict = judge(run);
    expect(verdict.failures).toEqual(want.map((pattern) => expect.stringMatching(pattern)));
    expect(formatVerdict(verdict)).toMatch(new RegExp(`\n\\d passed, ${want.length} failed, 0 skipped$`));
  });
});
