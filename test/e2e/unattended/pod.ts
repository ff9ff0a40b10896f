// A server under a supervisor that does only what Kubernetes does with deploy/kubernetes/cairn.yaml: it starts the process
// again when it exits or fails its liveness probe.

import { type ChildProcess, spawn } from 'node:child_process';
import { once } from 'node:events';
import { readFileSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { setTimeout as sleep } from 'node:timers/promises';
import { bundledCairn } from '../../support/processes/cairn-process.js';
import { readProjectFile } from '../../support/runner/source-tree.js';

export function exampleProbe(name: 'livenessProbe' | 'readinessProbe') {
  const text = readProjectFile('deploy/kubernetes/cairn.yaml').split(`${name}:`)[1]!;
  const field = (key: string) => new RegExp(`${key}: ([\\w/]+)`).exec(text)![1]!;
  return {
    path: field('path'),
    timeoutMilliseconds: 1000 * Number(field('timeoutSeconds')),
    periodMilliseconds: 1000 * Number(field('periodSeconds')),
    failuresCountMax: Number(field('failureThreshold')),
  };
}

export interface PodOptions {
  readonly port: number;
  readonly data: string;
  readonly flags: readonly string[];
  readonly variables: Readonly<Record<string, string>>;
  log(line: string): void;
}

export class Pod {
  readonly url: string;
  restartsCount = 0;
  #child: ChildProcess | undefined;
  #isDeleted = false;
  readonly #supervising: Promise<void>;

  constructor(private readonly options: PodOptions) {
    this.url = `http://127.0.0.1:${options.port}`;
    this.#supervising = this.#supervise();
  }

  /** 0 between two processes. */
  get residentBytes(): number {
    try {
      return 1024 * Number(/VmRSS:\s*(\d+)/.exec(readFileSync(`/proc/${this.#child!.pid}/status`, 'utf8'))![1]);
    } catch {
      return 0;
    }
  }

  /** The status of the response, or 0. */
  async probe(path: string, milliseconds = 60_000): Promise<number> {
    const response = await fetch(this.url + path, { signal: AbortSignal.timeout(milliseconds) }).catch(() => undefined);
    await response?.body?.cancel();
    return response?.status ?? 0;
  }

  /** Ends the process for good, and discards its disk. */
  async delete(signal: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    this.#isDeleted = true;
    this.#child?.kill(signal);
    await this.#supervising;
    await rm(this.options.data, { recursive: true, force: true });
  }

  async #supervise(): Promise<void> {
    const { port, data, flags, variables, log } = this.options;
    const args = [
      ...process.execArgv,
      bundledCairn,
      'serve',
      `--listen=127.0.0.1:${port}`,
      `--data=${data}`,
      '--log-level=warn',
      ...flags,
    ];
    for (; !this.#isDeleted; await sleep(1000)) {
      const child = spawn(process.execPath, args, {
        env: { ...process.env, ...variables },
        stdio: ['ignore', 'ignore', 'pipe'],
      });
      this.#child = child;
      child.stderr.on('data', (text) => log(`${port}: ${String(text).slice(0, 400).trim()}`));
      const watching = this.#watchLiveness(child);
      await once(child, 'exit');
      clearInterval(watching);
      if (!this.#isDeleted) this.restartsCount++;
    }
  }

  #watchLiveness(child: ChildProcess): NodeJS.Timeout {
    const { path, timeoutMilliseconds, periodMilliseconds, failuresCountMax } = exampleProbe('livenessProbe');
    // Until the first success, the startup probe applies, which allows ten minutes.
    let failures = Number.NEGATIVE_INFINITY;
    const check = async () => {
      failures = (await this.probe(path, timeoutMilliseconds)) === 200 ? 0 : failures + 1;
      if (failures >= failuresCountMax) child.kill('SIGKILL');
    };
    return setInterval(() => void check(), periodMilliseconds);
  }
}
