// The operator of one deployment, and its clients. It uses only commands and public routes, and checks after every step
// that
//   1. everything that was acknowledged and not deleted reads back intact;
//   2. what was deleted stays deleted;
//   3. status does not report health while writes keep failing or replicas are missing;
//   4. the commands that status advises restore the deployment (`follow`, then `untilHealthy`);
//   5. a deployment with accounts admits no caller without credentials.

import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import type { Condition } from '../../src/base/monitoring/health.js';
import { textBytes, withInsertion } from '../support/content/text-bytes.js';
import type { Finished, RunOptions } from '../support/processes/cairn-process.js';
import type { SeededRandom } from '../support/simulation/random.js';
import { type Endpoint, fetchFrom, runAt } from './endpoint.js';
import { blake3Of, interfaces, type PublicInterface } from './interfaces.js';
import { type Item, Ledger, type Tolerance } from './ledger.js';
import { ServerProcess } from './server-process.js';

/** What differs between one node, a Raft cluster and a bucket. */
export interface Setup {
  /** The round creates an account before its first action. */
  readonly hasAccounts?: boolean;
  readonly servers: readonly ServerProcess[];
  /** The flags with which a server finds its metadata and its blobs. */
  flagsOf(server: ServerProcess): string[];
  /** The number of replicas that each blob must have while status is healthy; undefined without replication. */
  readonly replicas?: number;
  close(): Promise<void>;
}

type CommandOptions = Omit<RunOptions, 'server'> & { readonly server?: Endpoint };

const waitMillisecondsMax = 150_000;
const attemptsCountMax = 10;
const itemsCountMax = 48;

export class Operator<S extends Setup = Setup> {
  readonly setup: S;
  readonly random: SeededRandom;
  ledger = new Ledger();
  /** Additional flags for all servers. Later ones win. */
  flags: readonly string[] = [];
  gateways: readonly string[] = ['http', 'lfs'];
  isCache = false;
  /** The steps so far, for the report of a failure. */
  readonly journal: string[] = [];
  readonly repository: string;
  readonly #directory: string;
  readonly #contents: Uint8Array[] = [];
  readonly #sideServers: ServerProcess[] = [];
  #lastName = 0;

  constructor(setup: S, random: SeededRandom, directory: string) {
    this.setup = setup;
    this.random = random;
    this.#directory = directory;
    this.repository = join(directory, 'repository');
  }

  get serving(): ServerProcess[] {
    return this.setup.servers.filter(({ isServing }) => isServing);
  }

  logStep(step: string): void {
    this.journal.push(`${new Date().toISOString().slice(11, 23)} ${step}`);
  }

  /** A new path for a copy or a directory. */
  newPath(purpose: string): string {
    return join(this.#directory, `${purpose}-${++this.#lastName}`);
  }

  /** Starts a server outside the deployment, which is stopped by the end of the test. */
  async sideServer(name: string, data = this.newPath(name)): Promise<ServerProcess> {
    const server = await ServerProcess.create(name, this.setup.servers[0]!.disk, data);
    this.#sideServers.push(server);
    return server;
  }

  allFlagsOf(server: ServerProcess): string[] {
    // With these, the servers keep converting blobs in the background during every action.
    const saving = ['--chunking', 'fastcdc:128KiB', '--cold-after', '1s'];
    return [...this.setup.flagsOf(server), '--gateway', this.gateways.join(), ...saving, ...this.flags];
  }

  async start(...servers: readonly ServerProcess[]): Promise<void> {
    this.logStep(`start ${servers.map(({ name }) => name)}`);
    await Promise.all(servers.map((server) => server.start(this.allFlagsOf(server))));
    await this.expectClosed(servers);
  }

  /** Closes the deployment with its first account. */
  async createAdmin(): Promise<void> {
    const password = 'correct horse';
    await this.run(['user', 'add', 'root', '--role', 'admin'], { input: password });
    const token = await this.run(['token', 'create', '--user', 'root'], { env: { CAIRN_PASSWORD: password } });
    for (const server of this.setup.servers) server.token = token.trim();
  }

  /** Restores the latest backup into the directory of a stopped server. A backup has the accounts, but no tokens. */
  async restoreInto(server: ServerProcess): Promise<void> {
    await this.run(['restore', this.repository, '--data', server.data]);
    if (!this.setup.hasAccounts) return;
    server.token = (await this.run(['token', 'create', '--account', 'root', '--data', server.data])).trim();
  }

  async expectClosed(servers: readonly ServerProcess[]): Promise<void> {
    for (const { name, url } of servers.filter(({ token }) => token !== undefined)) {
      const { ok, status } = await fetchFrom({ url, token: undefined }, '/cache/ci/none', { method: 'HEAD' });
      if (ok || status === 404) throw new Error(`${name} admits a caller without credentials`);
    }
  }

  /** Without a signal, each server is killed or stopped at random. */
  async stop(servers: readonly ServerProcess[], signal?: 'SIGTERM' | 'SIGKILL'): Promise<void> {
    const signals = servers.map(() => signal ?? this.random.pick(['SIGTERM', 'SIGKILL'] as const));
    this.logStep(`stop ${servers.map(({ name }, at) => `${name} with ${signals[at]}`)}`);
    await Promise.all(servers.map((server, at) => server.stop(signals[at])));
  }

  /** Runs a command, by default against the first running server. */
  async attempt(
    args: readonly string[],
    { server = this.serving[0], ...options }: CommandOptions = {},
  ): Promise<Finished> {
    const ended = await runAt(server, args, options);
    this.logStep(`cairn ${args.join(' ').slice(0, 200)}: ${ended.code} ${ended.stderr.slice(0, 300).trim()}`);
    return ended;
  }

  /** Runs a command that must succeed. It is retried, since a cluster may be electing a leader. */
  async run(args: readonly string[], options?: CommandOptions): Promise<string> {
    let last: Finished | undefined;
    await this.until(`cairn ${args.join(' ')} succeeds`, async () => {
      if (last !== undefined) await sleep(2000);
      last = await this.attempt(args, options);
      return last.code === 0;
    });
    return last!.stdout;
  }

  async until(what: string, holds: () => Promise<boolean>): Promise<void> {
    const deadline = performance.now() + waitMillisecondsMax;
    while (!(await holds())) {
      if (performance.now() > deadline) {
        throw new Error(`waited in vain until ${what}; status: ${JSON.stringify(await this.problems(), undefined, 1)}`);
      }
      await sleep(500);
    }
  }

  /** What `cairn status` reports. */
  async problems(server = this.serving[0]): Promise<(Pick<Condition, 'code' | 'advice'> & Partial<Condition>)[]> {
    const { code, stdout, stderr } = await runAt(server, ['status', '--json']);
    if (stdout === '') return [{ code: 'no status', advice: stderr }];
    const { problems } = JSON.parse(stdout) as { problems: Condition[] };
    if ((code === 0) !== (problems.length === 0)) throw new Error(`status exits with ${code} for ${stdout}`);
    return problems;
  }

  /** Fails unless every server reports some problem now. */
  async expectUnwell(because: string): Promise<void> {
    for (const server of this.serving) {
      if ((await this.problems(server)).length === 0)
        throw new Error(`${server.name} says that all is well, but ${because}`);
    }
  }

  /** Waits until status reports one of the conditions, and returns the arguments of the advised command that matches. */
  async advice(codes: readonly string[], command: RegExp): Promise<string[]> {
    let found: string | undefined;
    await this.until(`status reports ${codes.join(' or ')}, and advises a command like ${command}`, async () => {
      const advice = (await this.problems()).find(({ code }) => codes.includes(code))?.advice ?? '';
      found = [...advice.matchAll(/`cairn ([^`]+)`/g)].map(([, args]) => args!).find((args) => command.test(args));
      return found !== undefined;
    });
    return found!.split(' ');
  }

  /** Runs the advised command. */
  async follow(codes: readonly string[], command: RegExp): Promise<void> {
    await this.run(await this.advice(codes, command));
  }

  /** Waits until all servers report no problem, and then verifies that they are right. */
  async untilHealthy(): Promise<void> {
    await this.until('all is well', async () => {
      for (const server of this.serving) if ((await this.problems(server)).length > 0) return false;
      return true;
    });
    this.logStep('healthy');
    await this.#expectReplicas();
    await this.verify();
  }

  async verify(tolerance: Tolerance = {}): Promise<void> {
    const { serving, random, gateways } = this;
    await this.expectClosed(serving);
    await this.ledger.verify(() => random.pick(serving), { gateways, ...tolerance });
  }

  /** Writes through random interfaces, and deletes enough to keep the ledger small. */
  async traffic({ writes = 5, deletes = 2 } = {}): Promise<void> {
    const { random } = this;
    const open = interfaces.filter((via) => this.#isOpen(via));
    for (let i = 0; i < writes; i++) await this.write(random.pick(open));
    const surplus = deletes > 0 ? Math.max(0, this.ledger.items.length - itemsCountMax) : 0;
    for (let i = 0; i < deletes + surplus; i++) {
      const live = this.ledger.items.filter(({ via, state }) => state !== 'deleted' && via.remove && this.#isOpen(via));
      if (live.length > 0) await this.#remove(random.pick(live));
    }
    // Items that cannot be deleted, or are deleted, would otherwise fill the ledger.
    const settled = this.ledger.items.filter(({ state, via }) => state !== 'present' || via.remove === undefined);
    for (const item of settled.slice(0, Math.max(0, settled.length - itemsCountMax / 2))) this.ledger.forget(item);
  }

  /** Returns undefined if the write failed. */
  async write(via: PublicInterface, bytes = this.#content()): Promise<Item | undefined> {
    const scratch = join(this.#directory, 'local');
    this.ledger.willStore(bytes);
    const handle = await this.#change(`write a ${via.name} of ${blake3Of(bytes).slice(0, 8)}`, (server) =>
      via.write(server, { name: String(++this.#lastName), bytes }, scratch),
    );
    if (handle === undefined) return undefined;
    const isAlias = via.isByContent === true;
    const item: Item = { via, handle, bytes, isAlias, state: this.isCache && via.isEvictable ? 'either' : 'present' };
    this.ledger.record(item);
    return item;
  }

  /** A failure of the round gets the last steps and the servers' logs. */
  async runAndClose(round: () => Promise<void>): Promise<void> {
    const { journal, setup } = this;
    try {
      await round();
    } catch (cause) {
      const steps = journal.filter((line, at) => line.includes(' == ') || at >= journal.length - 60);
      const logs = setup.servers.map(({ name, log }) => `log of ${name}:\n${log.slice(-3000)}`);
      throw new Error([...steps, ...logs].join('\n'), { cause });
    } finally {
      await Promise.all([...setup.servers, ...this.#sideServers].map((server) => server.stop('SIGKILL')));
      await setup.close();
    }
  }

  #isOpen({ gateway }: PublicInterface): boolean {
    return gateway === undefined || this.gateways.includes(gateway);
  }

  /** Half of the time, returns bytes that were stored before, possibly through another interface or deleted since. */
  #content(): Uint8Array {
    const { random } = this;
    if (this.#contents.length > 0 && random.chance(0.5)) return random.pick(this.#contents.slice(-12));
    const sizeMax = random.pick([100, 5000, 5000, 300_000, 300_000, 1_300_000]);
    const size = random.between(sizeMax / 2, sizeMax);
    // Some contents compress, and the largest often share most of their chunks with an earlier one.
    const similar = this.#contents.findLast(({ length }) => length > 600_000);
    if (similar !== undefined && size > 600_000 && random.chance(0.5)) {
      this.#contents.push(withInsertion(similar, `edit ${this.#contents.length}`));
    } else this.#contents.push(random.chance(0.5) ? textBytes(random, size) : random.bytes(size));
    return this.#contents.at(-1)!;
  }

  async #remove(item: Item): Promise<void> {
    const { via, handle, bytes, state } = item;
    const outcome = await this.#change(`remove the ${via.name} ${handle}`, (server) => via.remove!(server, handle));
    if (outcome === 'refused') return;
    if (via.isByContent) this.ledger.blobDeleted(bytes);
    // Without a definite write, "not found" does not show that the write will never arrive.
    item.state = outcome === 'deleted' && state === 'present' ? 'deleted' : 'either';
  }

  /**
   * Sends a request to a random server. Returns undefined if it fails; that server's status must then report a problem.
   */
  async #change<T>(what: string, request: (server: Endpoint) => Promise<T>): Promise<T | undefined> {
    const server = this.random.pick(this.serving);
    for (let attempts = 1; ; attempts++) {
      try {
        const result = await request(server);
        this.logStep(`${what} through ${server.name}: ${result}`);
        return result;
      } catch (cause) {
        this.logStep(`${what} through ${server.name} failed: ${(cause as Error).message.trim()}`);
        if (!server.isServing || (await this.problems(server)).length > 0) return undefined;
        if (attempts === attemptsCountMax) {
          throw new Error(`${server.name} keeps failing to ${what}, and says that all is well`, { cause });
        }
        await sleep(1000);
      }
    }
  }

  async #expectReplicas(): Promise<void> {
    const { replicas } = this.setup;
    const blobs = this.ledger.items.filter(({ via, state }) => via.name.startsWith('blob') && state === 'present');
    if (replicas === undefined || blobs.length === 0) return;
    const digests = blobs.map(({ bytes }) => blake3Of(bytes));
    let deniedCount = 0;
    // The last replica of a write may still be in flight.
    await this.until('every blob has its replicas', async () => {
      const lines = (await runAt(this.serving[0], ['cluster', 'locate', ...digests])).stdout.split('\n');
      const count = (digest: string) =>
        lines.filter((line) => line.includes(digest) && line.endsWith('present')).length;
      const lacking = digests.filter((digest) => count(digest) < replicas);
      if (lacking.length > 0 && (await this.problems()).length === 0 && ++deniedCount === 20) {
        throw new Error(
          `status says that all is well, but replicas are missing:\n${lines.filter((line) => line.includes(lacking[0]!)).join('\n')}`,
        );
      }
      return lacking.length === 0;
    });
  }
}
