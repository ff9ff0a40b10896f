// cairn sync --watch: a line for each new tree, for as long as it runs.

import { mkdirSync, readFileSync, realpathSync, renameSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { mkdir, mkdtemp, rename, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { afterAll, beforeAll, describe, expect, it, vi } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { CairnError } from '../../../src/base/errors.js';
import {
  type KeepInSyncDeps,
  keepInSync,
  watchQuietMilliseconds,
  watchRescanMilliseconds,
  watchRetryMilliseconds,
} from '../../../src/cli/sync/sync-watch.js';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { walk } from '../../../src/client/sync/walk.js';
import { freePorts } from '../../support/network/free-ports.js';
import { silentUrl } from '../../support/network/silent-address.js';
import { finished, runCairn, spawnCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const directory = suiteDirectory('watch-test');

beforeAll(async () => {
  vi.stubEnv('XDG_CACHE_HOME', join(directory, 'cache'));
});

afterAll(async () => {
  vi.unstubAllEnvs();
});

/** Watches a directory in-process, without a server. `seen` is the content of all files at the last scan. */
class Watch {
  seen: string | undefined;
  readonly messages: string[] = [];
  readonly #stopping = new AbortController();
  readonly #ended: Promise<void>;

  constructor(name: string, deps: Partial<KeepInSyncDeps> = {}) {
    const run = async (onDirectory: (path: string) => void) => {
      const all: string[] = [];
      const onProblem = (_: string, error: CairnError) => all.push(error.message);
      try {
        const root = realpathSync(name);
        for (const { path } of walk(root, { onDirectory, onProblem, onWarning: () => {} })) {
          all.push(readFileSync(join(root, path), 'utf8'));
        }
      } catch (cause) {
        throw new CairnError('failed_precondition', 'it is gone', { cause });
      }
      this.seen = all.join();
      return { isUnfinished: false };
    };
    const log = (message: string) => this.messages.push(message);
    const { signal } = this.#stopping;
    this.#ended = keepInSync({ clock: systemClock, signal, name, isExcluded: undefined, log, run, ...deps });
  }

  /** Resolves when the watch has seen this content and is idle. */
  async sees(text: string): Promise<void> {
    await expect.poll(() => this.seen, { interval: 10 }).toBe(text);
    await sleep(3 * watchQuietMilliseconds);
  }

  async stop(): Promise<void> {
    this.#stopping.abort();
    await this.#ended;
  }
}

describe('keepInSync', () => {
  const replacements: Readonly<Record<string, (root: string) => void>> = {
    'a folder by another': (root) => {
      renameSync(join(root, 'site'), join(root, '../old'));
      renameSync(join(root, '../new/site'), join(root, 'site'));
    },
    'a folder by a new one': (root) => {
      rmSync(join(root, 'site'), { recursive: true });
      mkdirSync(join(root, 'site'));
      writeFileSync(join(root, 'site/page'), '2');
    },
    'the whole by another': (root) => {
      renameSync(root, `${root}.old`);
      renameSync(join(root, '../new'), root);
    },
    'what a link leads to': (root) => {
      symlinkSync('new', join(root, '../link'));
      renameSync(join(root, '../link'), join(root, '../current'));
    },
  };
  it.concurrent.each(Object.keys(replacements))('follows the paths after a replacement of %s', async (what) => {
    const folder = await mkdtemp(join(directory, 'replaced-'));
    for (const [name, text] of [
      ['root', '1'],
      ['new', '2'],
    ] as const) {
      mkdirSync(join(folder, name, 'site'), { recursive: true });
      writeFileSync(join(folder, name, 'site/page'), text);
    }
    symlinkSync('root', join(folder, 'current'));
    const name = join(folder, what === 'what a link leads to' ? 'current' : 'root');
    const watch = new Watch(name);
    await watch.sees('1');
    replacements[what]!(join(folder, 'root'));
    await watch.sees('2');
    writeFileSync(join(name, 'site/page'), '3');
    await watch.sees('3');
    await watch.stop();
  });

  it('waits for a missing directory, and reports it once', async () => {
    const name = await mkdtemp(join(directory, 'gone-'));
    writeFileSync(join(name, 'page'), '1');
    const watch = new Watch(name);
    await watch.sees('1');
    renameSync(name, `${name}.old`);
    await expect.poll(() => watch.messages).toEqual(['sync failed; retrying: it is gone']);
    await sleep(3 * watchRetryMilliseconds.first);
    writeFileSync(`${name}.old/page`, '2');
    renameSync(`${name}.old`, name);
    await watch.sees('2');
    expect(watch.messages).toHaveLength(1);
    await watch.stop();
  });

  it('rescans periodically without a notification', async () => {
    const name = await mkdtemp(join(directory, 'silent-'));
    writeFileSync(join(name, 'page'), '1');
    const clock = new ManualClock();
    // Changes to excluded entries trigger no scan.
    const watch = new Watch(name, { clock, isExcluded: () => true });
    await expect.poll(() => watch.seen).toBe('1');
    writeFileSync(join(name, 'page'), '2');
    await expect.poll(() => clock.waiting).toBe(1);
    clock.advance(watchRescanMilliseconds);
    await expect.poll(() => watch.seen).toBe('2');
    await watch.stop();
  });
});

describe('sync --watch', () => {
  it('prints each new tree, waits for a server that restarts, and ends with 130', async () => {
    const work = join(directory, 'work');
    await mkdir(work);
    await writeFile(join(work, 'a'), 'a');
    const [port] = await freePorts(1);
    const start = () => startCairnServer(['--data', join(directory, 'data'), '--listen', `127.0.0.1:${port}`]);
    let server = await start();
    const child = spawnCairn(['sync', work, '--watch', '--name', 'work', '--exclude', '*.tmp'], { server: server.url });
    let out = '';
    let err = '';
    child.stdout.on('data', (bytes) => {
      out += String(bytes);
    });
    child.stderr.on('data', (bytes) => {
      err += String(bytes);
    });
    const end = finished(child);
    const lines = () => out.split('\n').slice(0, -1);
    /** Resolves when the current content is stored. The watch may have stored intermediate states. */
    const isStored = async () => {
      const { stdout } = await runCairn(['sync', work, '--exclude', '*.tmp'], { server: server.url });
      await expect.poll(() => lines().at(-1)).toBe(stdout.trim());
    };
    try {
      await isStored();
      await writeFile(join(work, 'a'), 'changed');
      await isStored();
      await mkdir(join(work, 'new/deep'), { recursive: true });
      await isStored();
      // In a directory that was not there when the watch began.
      await writeFile(join(work, 'new/deep/file'), 'file');
      await isStored();
      // Neither what is excluded nor a file with the same content makes a new tree.
      const count = lines().length;
      await writeFile(join(work, 'x.tmp'), 'changed');
      await rename(join(work, 'x.tmp'), join(work, 'a'));
      await sleep(700);
      expect(lines()).toHaveLength(count);

      await server.stop();
      await writeFile(join(work, 'b'), 'while server unavailable');
      await expect.poll(() => err).toContain('server unavailable');
      server = await start();
      await isStored();
      child.kill('SIGINT');
      expect((await end).code).toBe(exitCodes.interrupted);
      const versions = (await runCairn(['trees', 'work'], { server: server.url })).stdout.trimEnd().split('\n');
      expect(versions.map((line) => line.split('\t').at(-1)).reverse()).toEqual(lines());
    } finally {
      child.kill('SIGKILL');
      await end;
      await server.stop();
    }
  });

  it('fails immediately if the server is unreachable at the start', async () => {
    const { code } = await runCairn(['sync', directory, '--watch'], { server: silentUrl });
    expect(code).toBe(exitCodes.unreachable);
  });
});
