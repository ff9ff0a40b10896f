// Cluster load: clients that store blobs, files and trees through any node. They record each acknowledged operation in
// a ledger, with checksums computed independently of Cairn.

import { createHash } from 'node:crypto';
import { mkdir, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { type Digest, formatHash } from '../../../src/base/digest.js';
import { errorCode } from '../../../src/base/errors.js';
import type { CairnClient } from '../../../src/client/cairn-client.js';
import { connect } from '../../../src/client/connect.js';
import { FileClient } from '../../../src/client/files/file-client.js';
import { runCairn } from '../processes/cairn-process.js';
import { type SeededRandom, seededRandom } from '../simulation/random.js';

export interface Stored {
  readonly sha256: string;
  readonly size: number;
  /** Milliseconds since the load began. */
  readonly acknowledgedAt: number;
}

/** Records only acknowledged operations. */
export interface Ledger {
  /** Keyed by formatted hash. */
  readonly blobs: Map<string, Stored & { readonly digest: Digest }>;
  readonly deletedBlobs: Map<string, Digest>;
  /** Keyed by file id. */
  readonly files: Map<string, Stored>;
  readonly deletedFiles: Set<string>;
  /** The checksums of the files of each tree, by the tree's name and version. */
  readonly trees: Map<string, ReadonlyMap<string, string>>;
  /** Calls that failed although a server could have served them. */
  readonly troubles: string[];
  /** Writes that were rejected for a full disk. */
  readonly refusals: string[];
  /** Calls that took longer than five seconds. */
  readonly slow: string[];
}

export const newLedger = (): Ledger => ({
  blobs: new Map(),
  deletedBlobs: new Map(),
  files: new Map(),
  deletedFiles: new Set(),
  trees: new Map(),
  troubles: [],
  refusals: [],
  slow: [],
});

export interface LoadDeps {
  /** The addresses of all servers. */
  readonly urls: readonly string[];
  /** For the sources of trees. */
  readonly directory: string;
  /** Loads with different seeds use different names. */
  readonly seed: number;
  /** Each client's pause after a call. Default: 100. */
  readonly pauseMilliseconds?: number;
  /** Whether the server is up. The CLI takes a single address, so it cannot fail over. */
  isUp(url: string): boolean;
}

const pause = (milliseconds: number) => new Promise<void>((resolve) => setTimeout(resolve, milliseconds));

export const sha256Of = (bytes: Uint8Array) => createHash('sha256').update(bytes).digest('hex');

export class ClusterLoad {
  readonly ledger = newLedger();
  readonly #deps: LoadDeps;
  readonly #began = Date.now();
  readonly #ending = new AbortController();
  readonly #clients: Promise<void>[];

  constructor(deps: LoadDeps) {
    this.#deps = deps;
    const { urls } = deps;
    // Each client starts with a different server.
    const from = (at: number) => urls.map((_, i) => urls[(at + i) % urls.length]!);
    this.#clients = [
      ...urls.map((_, at) => this.#run(at, (random) => this.#storeBlobs(connect(from(at)), random))),
      ...urls.map((_, at) => {
        const files = new FileClient({ addresses: from(at) });
        return this.#run(urls.length + at, (random) => this.#storeFiles(files, `client-${deps.seed}-${at}`, random));
      }),
      this.#run(2 * urls.length, (random) => this.#storeTrees(random)),
    ];
  }

  /** Stops the load and waits for the calls in flight. */
  async end(): Promise<void> {
    this.#ending.abort();
    await Promise.all(this.#clients);
  }

  async #run(client: number, work: (random: SeededRandom) => Promise<void>): Promise<void> {
    await work(seededRandom(this.#deps.seed + client));
  }

  #stored(bytes: Uint8Array): Stored {
    return { sha256: sha256Of(bytes), size: bytes.length, acknowledgedAt: Date.now() - this.#began };
  }

  async #try(kind: string, what: string, call: () => Promise<void>): Promise<void> {
    const { slow, troubles, refusals } = this.ledger;
    const began = Date.now();
    try {
      await call();
      if (Date.now() - began > 5000)
        slow.push(`${new Date(began).toISOString()} ${kind} ${what}: ${Date.now() - began} ms`);
      // Throttle, or the clients would starve the servers of CPU.
      await pause(this.#deps.pauseMilliseconds ?? 100);
    } catch (error) {
      const at = `${began - this.#began}-${Date.now() - this.#began} ms`;
      (errorCode(error) === 'no_space' ? refusals : troubles).push(
        `${at}: ${kind} ${what}: ${errorCode(error)}: ${(error as Error).message}`,
      );
      await pause(500);
    }
  }

  async #storeBlobs(client: CairnClient, random: SeededRandom): Promise<void> {
    const { blobs, deletedBlobs } = this.ledger;
    const own: Digest[] = [];
    while (!this.#ending.signal.aborted) {
      const bytes = random.bytes(random.chance(0.2) ? random.between(100_000, 3_000_000) : random.between(1, 20_000));
      await this.#try('put', `a blob of ${bytes.length} bytes`, async () => {
        const { digest } = await client.put(bytes);
        blobs.set(formatHash(digest.hash), { ...this.#stored(bytes), digest });
        own.push(digest);
      });
      if (own.length === 0) continue;
      const digest = random.pick(own);
      const name = formatHash(digest.hash);
      await this.#try('get', name, async () => {
        const sha256 = createHash('sha256');
        for await (const piece of client.get(digest)) sha256.update(piece);
        if (sha256.digest('hex') !== blobs.get(name)?.sha256) throw new Error('other bytes');
      });
      if (!random.chance(0.15)) continue;
      own.splice(own.indexOf(digest), 1);
      blobs.delete(name);
      // The client does not retry a delete, because its result reports whether the blob existed.
      for (let isDone = false; !isDone && !this.#ending.signal.aborted;) {
        isDone = await client.delete([digest.hash]).then(
          () => true,
          () => false,
        );
        if (isDone) deletedBlobs.set(name, digest);
        else await pause(500);
      }
    }
    client.close();
  }

  async #storeFiles(client: FileClient, prefix: string, random: SeededRandom): Promise<void> {
    const { files, deletedFiles } = this.ledger;
    for (let count = 0; !this.#ending.signal.aborted; count++) {
      const bytes = random.bytes(random.between(0, random.chance(0.3) ? 4_000_000 : 50_000));
      await this.#try('upload', `a file of ${bytes.length} bytes`, async () => {
        const { file_id } = await client.upload(`${prefix}/${count}`, bytes);
        files.set(file_id, this.#stored(bytes));
        if (random.chance(0.3) && sha256Of(await client.download(`${prefix}/${count}`)) !== sha256Of(bytes))
          throw new Error('other bytes');
        if (!random.chance(0.1)) return;
        files.delete(file_id);
        // The client does not retry a delete, and a failed one may have taken effect.
        await client.delete(file_id).then(
          () => deletedFiles.add(file_id),
          () => {},
        );
      });
    }
    client.close();
  }

  async #storeTrees(random: SeededRandom): Promise<void> {
    const { directory, urls, seed, isUp } = this.#deps;
    const source = join(directory, `source-${seed}`);
    const checksums = new Map<string, string>();
    for (let version = 1; !this.#ending.signal.aborted; version++) {
      const server = random.pick(urls.filter(isUp));
      const bytes = random.bytes(random.between(1, 100_000));
      const name = `file-${random.below(20)}`;
      const tree = `tree-${seed}-${version}`;
      await mkdir(source, { recursive: true });
      await writeFile(join(source, name), bytes);
      checksums.set(name, sha256Of(bytes));
      const env = { XDG_CACHE_HOME: join(directory, 'cache') };
      // Without --replace, the command would refuse a node of the last release.
      const { code, stdout } = await runCairn(['sync', source, '--name', tree, '--replace', '--json'], { server, env });
      // The command's only server may have been lost meanwhile.
      if (code === 0 && stdout !== '') this.ledger.trees.set(tree, new Map(checksums));
      await pause(500);
    }
    await rm(source, { recursive: true, force: true });
  }
}
