// The fixture of the Bazel tests: a small build, and a server with accounts. Starting Bazel costs seconds of CPU time, so the
// tests of a suite share a Bazel server.

import { mkdtemp, readFile, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, beforeAll, expect } from 'vitest';
import {
  type BazelAction,
  BazelWorkspace,
  bazelProgram,
  bearer,
  printSlice,
  remoteHits,
} from '../support/build-caches/bazel-workspace.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { describeWith } from '../support/runner/shared.js';
import { installed, run } from './toolchains.js';

export const largeBytes = 5_000_000;
export const actions: readonly BazelAction[] = [
  { name: 'large', script: `{ echo "$SALT"; seq ${largeBytes} | head -c ${largeBytes}; } > "$0"` },
  { name: 'empty', script: 'echo "printed for $SALT" >&2; : > "$0"' },
  {
    name: 'tree',
    isTree: true,
    script: `mkdir -p "$0/sub" && ${await printSlice(1, 1000)} > "$0/a" && ${await printSlice(2, 300_000)} > "$0/sub/b"`,
  },
  { name: 'linked', inputs: ['large', 'tree'], script: 'cat "$1" "$2/a" "$2/sub/b" | cksum > "$0"' },
];

export const httpCache = (url: string, token: string) => [`--remote_cache=${url}/cache/main`, ...bearer(token)];

/** The fields are set before the suite's first test. */
export class BazelBuilds {
  directory!: string;
  server!: CairnServerProcess;
  workspace!: BazelWorkspace;
  tokens!: { readonly admin: string; readonly writer: string; readonly reader: string };

  async open(digestFunction: string): Promise<void> {
    this.directory = await mkdtemp(join(tmpdir(), 'cairn-bazel-'));
    const data = ['--data', join(this.directory, 'data')];
    const tokenOf = async (name: string, role: string) => {
      await runCairn(['user', 'add', name, '--role', role, '--no-password', ...data]);
      return (await runCairn(['token', 'create', '--account', name, ...data])).stdout.trim();
    };
    this.tokens = {
      admin: await tokenOf('root', 'admin'),
      writer: await tokenOf('ci', 'writer'),
      reader: await tokenOf('developer', 'reader'),
    };
    await this.startServer();
    const program = (await run('sh', ['-c', 'command -v "$0"', bazelProgram])).stdout.trim();
    const startup = [`--digest_function=${digestFunction}`];
    this.workspace = await BazelWorkspace.create(program, join(this.directory, 'bazel'), actions, startup);
  }

  async close(): Promise<void> {
    await this.workspace?.close();
    await this.server?.stop();
    await rm(this.directory, { recursive: true, force: true });
  }

  async startServer(...more: readonly string[]): Promise<void> {
    const flags = ['--gateway', 'bazel,http', '--max-size', '1GiB', '--workers', '1', '--public-blobs', ...more];
    this.server = await startCairnServer(['--data', join(this.directory, 'data'), ...flags], { ownProcess: true });
  }

  /** Builds from nothing. Returns Bazel's log. */
  async build(salt: string, flags: readonly string[]): Promise<string> {
    await this.workspace.clean();
    return this.workspace.build({ salt, flags });
  }

  /** Returns a check that another build takes the same outputs from a cache. */
  async store(salt: string, flags: readonly string[]): Promise<(hitFlags: readonly string[]) => Promise<void>> {
    const log = await this.build(salt, flags);
    expect([remoteHits(log), log]).toEqual([0, expect.not.stringContaining('WARNING: Remote Cache')]);
    const stored = await this.#outputs();
    return async (hitFlags) => {
      const hitLog = await this.build(salt, hitFlags);
      expect(remoteHits(hitLog), hitLog).toBe(actions.length);
      expect(hitLog).toContain(`printed for ${salt}`);
      expect((await this.#outputs()).map((output, index) => output === stored[index])).not.toContain(false);
    };
  }

  #outputs(): Promise<string[]> {
    const files = ['large', 'empty', 'linked'].map((name) => this.workspace.outputOf(name));
    files.push(...['a', 'sub/b'].map((path) => join(this.workspace.outputOf('tree'), path)));
    return Promise.all(files.map((file) => readFile(file, 'base64')));
  }
}

export function describeBazel(digestFunction: 'sha256' | 'blake3', suite: (bazel: BazelBuilds) => void): void {
  describeWith(`Bazel 9 with ${digestFunction}`, 'Bazel from conda-forge', installed(bazelProgram), () => {
    const bazel = new BazelBuilds();
    beforeAll(() => bazel.open(digestFunction));
    afterAll(() => bazel.close());
    suite(bazel);
  });
}
