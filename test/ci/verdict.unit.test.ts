import { describe, expect, it } from 'vitest';
import { sharedSkipTitle } from './tiers.js';
import { formatVerdict, judge, type Run, retriableFiles, type Stage } from './verdict.js';
import type { FileResult, TestResult } from './vitest-report.js';

const [a, b] = ['test/a.unit.test.ts', 'test/b.multi-server.test.ts'];
const nightly = 'test/c.nightly.system.test.ts';

/** A file whose tests have these titles and statuses. */
function file(path: string, statuses: Record<string, TestResult['status']> = { works: 'passed' }): FileResult {
  const tests = Object.entries(statuses).map(([title, status]) => ({
    title,
    fullName: `suite ${title}`,
    status,
    message: status === 'failed' ? 'the cause' : '',
  }));
  return { file: path, hasFailed: tests.some(({ status }) => status === 'failed'), message: '', seconds: 1, tests };
}

function stage(files: FileResult[], more: Partial<Stage> = {}): Stage {
  const exitCode = files.some(({ hasFailed }) => hasFailed) ? 1 : 0;
  return { name: 'system', exitCode, report: { files, unhandledErrors: [] }, ...more };
}

/** A gate whose first stage has passed with file `a`, and whose second one should run file `b`. */
function run(second = stage([file(b)]), more: Partial<Run> = {}): Run {
  const stages = [stage([file(a)], { name: 'plain' }), second];
  return { isAll: false, stages, filesOnDisk: [a, b, nightly], allowedSkips: [], failedSeeds: [], ...more };
}

const withStatus = (status: TestResult['status']) => stage([file(b, { works: status })]);
const allowedSkips = [{ file: b, title: 'works', value: 'a reason' }];
const failedSeeds = [{ file: b, title: 'works', value: '7' }];
const lastLine = (run: Run) => formatVerdict(judge(run)).split('\n').at(-1);

describe('a run passes', () => {
  it.each([
    { name: 'if all tests of the gate pass', run: run(), want: '2 passed, 0 failed, 0 skipped' },
    {
      name: 'if all tests of both runs pass',
      run: run(stage([file(b), file(nightly)]), { isAll: true }),
      want: '3 passed, 0 failed, 0 skipped',
    },
    {
      name: 'if the only selected stage passes',
      run: run(undefined, { stages: [stage([file(b)])], selected: ['multi-server'] }),
      want: '1 passed, 0 failed, 0 skipped',
    },
    {
      name: 'with an allowed skip',
      run: run(withStatus('skipped'), { allowedSkips }),
      want: '1 passed, 0 failed, 1 skipped',
    },
    {
      name: 'if a test that may be skipped runs',
      run: run(undefined, { allowedSkips }),
      want: '2 passed, 0 failed, 0 skipped',
    },
    {
      name: 'if a listed seed was replayed',
      run: run(stage([file(b, { works: 'passed', 'works (seed 7)': 'passed' })]), { failedSeeds }),
      want: '3 passed, 0 failed, 0 skipped',
    },
    {
      name: 'if a listed seed belongs to the other run',
      run: run(undefined, { failedSeeds: [{ file: nightly, title: 'works', value: '7' }] }),
      want: '2 passed, 0 failed, 0 skipped',
    },
  ])('$name', ({ run, want }) => expect(lastLine(run)).toBe(want));

  it('without the shared folder, and names the skipped suites', () => {
    const text = formatVerdict(judge(run(stage([file(b, { [sharedSkipTitle]: 'skipped' })]))));
    expect(text).toContain(`\nSKIPPED ${b}: suite ${sharedSkipTitle}\n1 passed, 0 failed, 1 skipped`);
  });

  it('if a multi-server file passes its retry, and names it as flaky', () => {
    const text = formatVerdict(judge(run(withStatus('failed'), { retry: stage([file(b)]) })));
    expect(text).toContain(`\nFLAKY ${b}: suite works\nthe cause\n\n2 passed, 0 failed, 0 skipped`);
  });
});

describe('a run fails', () => {
  const failedUnit = stage([file(a, { works: 'failed' }), file(b)]);
  const unhandled = stage([], {
    exitCode: 1,
    report: { files: [file(b, { works: 'failed' })], unhandledErrors: ['Error: lost'] },
  });
  const cases: { name: string; run: Run; want: RegExp[] }[] = [
    { name: 'if a test fails', run: run(withStatus('failed')), want: [/b.multi.*suite works\nthe cause/] },
    { name: 'if a test is skipped', run: run(withStatus('skipped')), want: [/works.*skipped/] },
    {
      name: 'if a test that may be skipped never ends',
      run: run(withStatus('pending'), { allowedSkips }),
      want: [/pending/],
    },
    {
      name: 'if only another file may skip that title',
      run: run(withStatus('skipped'), { allowedSkips: [{ file: a, title: 'works', value: 'a reason' }] }),
      want: [/b.multi.*skipped/],
    },
    {
      name: 'if an allowed skip names no test',
      run: run(stage([file(b, { renamed: 'passed' })]), { allowedSkips }),
      want: [/allowed-skips.txt names no test/],
    },
    {
      name: 'if a listed seed was not replayed',
      run: run(undefined, { failedSeeds }),
      want: [/failed-seeds.txt.*\| 7$/],
    },
    {
      name: 'if a listed seed names a nightly file that does not exist',
      run: run(undefined, { filesOnDisk: [a, b], failedSeeds: [{ file: nightly, title: 'works', value: '7' }] }),
      want: [/failed-seeds.txt.*\| 7$/],
    },
    {
      name: 'if a hook fails',
      run: run(stage([{ ...file(b, { works: 'skipped' }), hasFailed: true, message: 'hook timed out' }])),
      want: [/hook timed out/],
    },
    { name: 'if a file has no test', run: run(stage([file(b, {})])), want: [/ran no test/] },
    { name: 'if a file did not run', run: run(stage([])), want: [/did not run \(1\): test\/b/] },
    {
      name: 'if a nightly file did not run in `--all`',
      run: run(undefined, { isAll: true }),
      want: [/did not run \(1\): test\/c/],
    },
    {
      name: 'if a selected stage did not run',
      run: run(undefined, { stages: [], selected: ['plain'] }),
      want: [/did not run \(1\): test\/a/],
    },
    { name: 'if a file ran twice', run: run(stage([file(a), file(b)])), want: [/more than once \(1\): test\/a/] },
    {
      name: 'if the gate ran a nightly file',
      run: run(stage([file(b), file(nightly)])),
      want: [/not belong to this run \(1\): test\/c/],
    },
    {
      name: 'if a report is missing',
      run: run(stage([], { report: undefined })),
      want: [/did not run/, /system: wrote no report/],
    },
    {
      name: 'if a stage is killed',
      run: run(stage([], { exitCode: 137, report: undefined })),
      want: [/did not run/, /timed out/],
    },
    {
      name: 'if a stage times out after its last test',
      run: run(stage([file(b)], { exitCode: 124 })),
      want: [/system: timed out/],
    },
    {
      name: 'if only the exit code shows an error',
      run: run(stage([file(b)], { exitCode: 1 })),
      want: [/system: exited with 1/],
    },
    {
      name: 'if the retry fails too',
      run: run(withStatus('failed'), { retry: withStatus('failed') }),
      want: [/b.multi.*suite works/],
    },
    {
      name: 'if the retry skips the test',
      run: run(withStatus('failed'), { retry: withStatus('skipped') }),
      want: [/works.*skipped/],
    },
    {
      name: 'if a file of another tier passes only in the retry',
      run: run(undefined, { stages: [failedUnit], retry: stage([file(a)]) }),
      want: [/a.unit.*suite works/],
    },
    {
      name: 'if an error was unhandled, although the retry passes',
      run: run(unhandled, { retry: stage([file(b)]) }),
      want: [/unhandled Error: lost/],
    },
  ];
  it.each(cases)('$name', ({ run, want }) => {
    expect(judge(run).failures).toEqual(want.map((pattern) => expect.stringMatching(pattern)));
    expect(lastLine(run)).toMatch(new RegExp(`^\\d passed, ${want.length} failed, 0 skipped$`));
  });
});

it('allows a retry only of the multi-server files that failed', () => {
  const failed = [a, b, nightly].map((path) => file(path, { works: 'failed' }));
  expect(retriableFiles([stage([...failed, file('test/d.multi-server.test.ts')])])).toEqual([b]);
});

it('lists the ten slowest files, the slowest first', () => {
  const files = Array.from({ length: 12 }, (_, at) => ({ ...file(`test/${at}.unit.test.ts`), seconds: 10 * at }));
  const listed = formatVerdict(judge(run(stage(files)))).match(/^ +\d+ s {2}\S+$/gm);
  expect([listed?.length, listed?.[0]]).toEqual([10, '   110 s  test/11.unit.test.ts']);
});
