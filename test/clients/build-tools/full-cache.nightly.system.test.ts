// Real builds store and hit on a full cache with three workers, while the uploads of another job make it evict.

import { hash } from 'node:crypto';
import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, expect, it } from 'vitest';
import { kib } from '../../../src/base/units.js';
import { describeWith } from '../../support/runner/shared.js';
import { seededRandom } from '../../support/simulation/random.js';
import { installed, npmTools } from '../toolchains.js';
import {
  gradleEnv,
  gradleFlags,
  hasGradle,
  isLinuxOnX64,
  openWorkbench,
  type Workbench,
  type Workspace,
} from './workbench.js';

const random = seededRandom(1);
/** By task. Their values take each of a worker's ways into the store. */
const inputs = Object.entries({ tiny: 2, small: 50, medium: 200, large: 600, huge: 3000 }).map(
  ([name, size]) => [name, Buffer.from(random.bytes(size * kib)).toString('base64')] as const,
);
const tasks = inputs.map(([name]) => name);
let bench: Workbench;

const send = (path: string, init?: RequestInit) =>
  fetch(bench.url + path, { headers: { authorization: `Bearer ${bench.tokens.ci}` }, ...init });

async function storeAnother(): Promise<void> {
  const body = random.bytes(256 * kib);
  expect((await send(`/cache/other/${hash('sha256', body)}`, { method: 'PUT', body })).status).toBe(200);
}

async function evictedCount(): Promise<number> {
  return Number(/^cairn_cache_evicted_blobs_total (\d+)/m.exec(await (await send('/metrics')).text())![1]);
}

beforeAll(async () => {
  bench = await openWorkbench(['--cache', '64MiB']);
  for (let count = 0; count < 256; count++) await storeAnother();
  // The cache orders uses by whole seconds.
  await sleep(2000);
});
afterAll(() => bench.close());

/** The other job stores more than the cache keeps free, but too little to displace the build's values, however long that takes. */
async function whileEvicting<T>(build: () => Promise<T>): Promise<T> {
  const before = await evictedCount();
  let isBuilding = true;
  const otherJob = async () => {
    for (let count = 0; count < (isBuilding ? 64 : 16); count++) await sleep(25 * count).then(storeAnother);
  };
  const building = build().finally(() => {
    isBuilding = false;
  });
  const [result] = await Promise.all([building, otherJob()]);
  expect(await evictedCount()).toBeGreaterThan(before);
  return result;
}

/** `build` makes `TASK/out` from `TASK/in` in a new workspace, and returns its number of hits. */
async function expectHits(files: Record<string, string>, build: (place: Workspace) => Promise<number>): Promise<void> {
  for (const hitsCount of [0, tasks.length]) {
    const place = await bench.workspace({
      ...files,
      ...Object.fromEntries(inputs.map(([name, text]) => [`${name}/in`, `"${text}"`])),
    });
    expect(await whileEvicting(() => build(place))).toBe(hitsCount);
    for (const [name, text] of inputs)
      expect((await readFile(join(place.path, name, 'out'))).includes(text), name).toBe(true);
  }
}

const inEachTask = (file: string, textOf: (name: string) => string) =>
  Object.fromEntries(tasks.map((name) => [`${name}/${file}`, textOf(name)]));

describeWith('ccache', 'ccache', installed('ccache'), () => {
  it('stores and hits', () =>
    expectHits(
      inEachTask('a.c', () => 'const char *input =\n#include "in"\n;\n'),
      async ({ path, run }) => {
        const env = {
          CCACHE_DIR: join(path, 'local'),
          CCACHE_REMOTE_STORAGE: `${bench.url}/cache/ccache|bearer-token=${bench.tokens.ci}|connect-timeout=60000|operation-timeout=60000`,
        };
        await Promise.all(tasks.map((name) => run('ccache', ['gcc', '-c', `${name}/a.c`, '-o', `${name}/out`], env)));
        const stats = await run('ccache', ['--print-stats'], env);
        expect(stats).toMatch(/^remote_storage_error\t0/m);
        return Number(/^remote_storage_hit\t(\d+)/m.exec(stats)![1]);
      },
    ));
});

describeWith('Gradle', 'Gradle 9 or later', hasGradle(), () => {
  it('stores and hits', async () => {
    const settings = `include ${tasks.map((name) => `'${name}'`)}
      buildCache {
        local { enabled = false }
        remote(HttpBuildCache) {
          url = '${bench.url}/cache/gradle/'
          push = true
          credentials { username = 'token'; password = '${bench.tokens.ci}' }
        }
      }`;
    const script = `task make {
      inputs.file('in').withPathSensitivity(PathSensitivity.NONE)
      outputs.file 'out'
      outputs.cacheIf { true }
      doLast { file('out').text = file('in').text }
    }`;
    const env = gradleEnv(await bench.workspace());
    await expectHits({ 'settings.gradle': settings, ...inEachTask('build.gradle', () => script) }, async ({ run }) => {
      const said = await run('gradle', [...gradleFlags, '--parallel', 'make'], env);
      return said.match(/FROM-CACHE/g)?.length ?? 0;
    });
  });
});

describeWith('Turborepo', 'Linux on x64', isLinuxOnX64 || undefined, () => {
  it('stores and hits', async () => {
    const turbo = join(await npmTools(), '.bin/turbo');
    const files = {
      'package.json': JSON.stringify({ name: 'web', private: true, packageManager: 'npm@10.0.0', workspaces: tasks }),
      'package-lock.json': JSON.stringify({ name: 'web', lockfileVersion: 3, packages: {} }),
      'turbo.json': JSON.stringify({ tasks: { build: { outputs: ['out'] } } }),
      ...inEachTask('package.json', (name) => JSON.stringify({ name, scripts: { build: 'cp in out' } })),
    };
    const env = {
      TURBO_API: bench.url,
      TURBO_TOKEN: bench.tokens.ci,
      TURBO_TEAM: 'web',
      npm_config_update_notifier: 'false',
    };
    await expectHits(
      files,
      async ({ run }) => (await run(turbo, ['run', 'build'], env)).match(/cache hit/g)?.length ?? 0,
    );
  });
});
