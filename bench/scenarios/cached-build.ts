// A clean Bazel build of many small, fully cached actions, against Cairn and bazel-remote with default settings. Bazel
// looks up each result and downloads its output.

import { execFile } from 'node:child_process';
import { mkdir, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import type { Scenario, Subject } from '../harness.js';
import { spawnBazelRemote } from '../peers/bazel-remote.js';
import { closeAll } from '../processes.js';
import { findProgram, missingPrograms } from '../programs.js';
import { byDefault, defaultThreads, openCairn } from '../servers.js';

const actionsPerPackage = 100;

async function makeWorkspace(directory: string, actions: number): Promise<void> {
  await mkdir(directory, { recursive: true });
  await writeFile(join(directory, 'WORKSPACE'), '');
  for (let first = 0; first < actions; first += actionsPerPackage) {
    const folder = join(directory, `part-${first}`);
    const range = `range(${first}, ${Math.min(actions, first + actionsPerPackage)})`;
    await mkdir(folder);
    await writeFile(
      join(folder, 'BUILD'),
      `[genrule(name = "g%d" % i, outs = ["o%d" % i], cmd = "echo made %d > $@" % i) for i in ${range}]\n`,
    );
  }
}

export async function cachedBuild(directory: string, actions: number): Promise<Scenario> {
  const program = findProgram('bazel');
  const missing = missingPrograms(['bazel', 'bazel-remote']);
  const title = `Build: ${actions.toLocaleString('en')} actions from the cache`;
  if (program === undefined) {
    return { title, unit: 'actions', subjects: [], missing, baselineCount: 1, close: async () => {} };
  }
  const workspace = join(directory, 'workspace');
  await makeWorkspace(workspace, actions);
  const bazel = async (...args: readonly string[]) => {
    const root = `--output_user_root=${join(directory, 'bazel')}`;
    const { stderr } = await promisify(execFile)(program, [root, ...args], { cwd: workspace, maxBuffer: 2 ** 28 });
    return stderr;
  };
  const cairn = await openCairn(join(directory, 'cairn'), defaultThreads, '--gateway=bazel');
  const bazelRemote = await spawnBazelRemote(join(directory, 'bazel-remote'));
  const subject = async (name: string, url: string): Promise<Subject> => {
    const cache = `--remote_cache=grpc://${new URL(url).host}`;
    // Only the first build runs the actions.
    const build = () => bazel('build', '--noshow_progress', '--spawn_strategy=local', cache, '//...');
    await bazel('clean');
    await build();
    return {
      name,
      prepare: async () => void (await bazel('clean')),
      async run() {
        const said = await build();
        if (!said.includes(` ${actions} remote cache hit`))
          throw new Error(`not every action was a cache hit: ${said}`);
        return actions;
      },
    };
  };
  const theirs = bazelRemote && (await subject('bazel-remote', bazelRemote.grpcUrl));
  const ours = await subject(`Cairn, ${byDefault}`, cairn.url);
  return {
    title,
    about:
      'After `bazel clean`. Bazel 2.1 finds every result in the cache, fetches every output, and takes most of the time itself.',
    unit: 'actions',
    baselineCount: 1,
    missing,
    subjects: [...(theirs ? [theirs] : []), { ...ours, ...(theirs && { budget: 1 }) }],
    async close() {
      await bazel('shutdown');
      await closeAll([cairn, bazelRemote]);
    },
  };
}
