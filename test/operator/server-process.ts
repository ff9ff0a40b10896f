// One `cairn serve` process, with the settings that an operator may change between two starts.

import type { ChildProcess } from 'node:child_process';
import { once } from 'node:events';
import { cp, rm } from 'node:fs/promises';
import { join } from 'node:path';
import type { SmallDisk } from '../support/disk/small-disk.js';
import { freePorts } from '../support/network/free-ports.js';
import { spawnCairn } from '../support/processes/cairn-process.js';

export class ServerProcess {
  readonly name: string;
  readonly disk: SmallDisk;
  readonly data: string;
  port = 0;
  peerPort = 0;
  /** With it, the server takes writes through S3. */
  s3Port: number | undefined;
  /** The command of the last release; undefined for this one. */
  program: string | undefined;
  env: Readonly<Record<string, string>> = {};
  /** See `Endpoint`. */
  token: string | undefined;
  /** The log of all its runs. */
  log = '';
  #child: ChildProcess | undefined;
  #isServing = false;

  private constructor(name: string, disk: SmallDisk, data: string) {
    this.name = name;
    this.disk = disk;
    this.data = data;
  }

  static async create(name: string, disk: SmallDisk, data = join(disk.directory, 'data')): Promise<ServerProcess> {
    const server = new ServerProcess(name, disk, data);
    await server.changeAddresses();
    return server;
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  get peerAddress(): string {
    return `127.0.0.1:${this.peerPort}`;
  }

  get isServing(): boolean {
    return this.#isServing;
  }

  async changeAddresses(): Promise<void> {
    [this.port, this.peerPort] = (await freePorts(2)) as [number, number];
  }

  /** Resolves when the server is serving. Rejects if it exits first, or does not start within three minutes. */
  async start(flags: readonly string[]): Promise<void> {
    const own = ['--node-id', this.name, '--data', this.data, '--listen', `127.0.0.1:${this.port}`, '--workers', '0'];
    if (this.s3Port !== undefined) own.push('--listen', `s3=127.0.0.1:${this.s3Port}`, '--s3-writes');
    const child = spawnCairn(['serve', ...own, ...flags], { program: this.program, env: this.env });
    this.#child = child;
    const logged = this.log.length;
    child.stderr.on('data', (text) => {
      this.log += text;
    });
    const timer = setTimeout(() => child.kill('SIGKILL'), 180_000);
    await new Promise<void>((resolve, reject) => {
      child.stdout.once('data', () => resolve());
      child.once('close', (code, signal) => {
        if (this.#child === child) this.#isServing = false;
        reject(new Error(`${this.name} ended with ${code ?? signal}: ${this.log.slice(logged).slice(-1000)}`));
      });
    }).finally(() => clearTimeout(timer));
    this.#isServing = true;
  }

  async stop(signal: 'SIGTERM' | 'SIGKILL' = 'SIGTERM'): Promise<void> {
    const child = this.#child;
    this.#isServing = false;
    if (child === undefined || child.exitCode !== null || child.signalCode !== null) return;
    const ended = once(child, 'close');
    child.kill(signal);
    await ended;
  }

  /** Takes a point-in-time copy of the data directory, like a snapshot of a virtual machine. */
  async snapshot(to: string): Promise<void> {
    const child = this.#isServing ? this.#child : undefined;
    child?.kill('SIGSTOP');
    // A system call that is in flight may still rename or remove a file.
    await cp(this.data, to, { recursive: true })
      .catch(async () => {
        await rm(to, { recursive: true, force: true });
        await cp(this.data, to, { recursive: true });
      })
      .finally(() => child?.kill('SIGCONT'));
  }

  async wipe(): Promise<void> {
    await rm(this.data, { recursive: true, force: true });
  }

  async putBack(snapshot: string): Promise<void> {
    await this.wipe();
    await cp(snapshot, this.data, { recursive: true });
  }
}
