// Clients that write, read and delete blobs, cache keys and files without a pause. Each keeps a bounded number of items, and
// repeats a request until the deployment is available. Any other failure is a violation.

import { setTimeout as sleep } from 'node:timers/promises';
import { hashHex } from '../../../src/base/digest.js';
import { hashBytes } from '../../../src/lib/blake3/hasher.js';
import { sha256Of } from '../../support/cluster/cluster-load.js';
import { type SeededRandom, seededRandom } from '../../support/simulation/random.js';
import type { Deployment } from './deployment.js';

const kinds = ['blob', 'key', 'file'] as const;
const itemsCountMax = 100;

interface Item {
  /** Each serves the bytes. Deleting them all, in this order, frees the space. */
  readonly paths: readonly string[];
  readonly sha256: string;
  readonly size: number;
}

export class Churn {
  readonly violations: string[] = [];
  readonly counts = { requests: 0, retries: 0, deletes: 0 };
  readonly #items: Item[][] = [];
  readonly #deleted: string[] = [];
  readonly #clients: Promise<void>[];
  #isOver = false;

  constructor(
    private readonly deployment: Pick<Deployment, 'call'>,
    seed: number,
    private readonly signal: AbortSignal,
  ) {
    this.#clients = kinds.map((kind, at) =>
      this.#run(kind, seededRandom(kinds.length * seed + at)).catch((error) => void this.violations.push(`${error}`)),
    );
  }

  get liveBytes(): number {
    return this.#items.flat().reduce((sum, { size }) => sum + size, 0);
  }

  async end(): Promise<void> {
    this.#isOver = true;
    await Promise.all(this.#clients);
  }

  /** Throws unless the server has every live item, and none of the deleted ones. */
  async verify(server: string): Promise<void> {
    await Promise.all(
      this.#items.map(async (items) => {
        for (const item of items) await this.#read(item, server);
      }),
    );
    for (const path of this.#deleted) await this.#request(path, {}, [404], server);
  }

  async #run(kind: (typeof kinds)[number], random: SeededRandom): Promise<void> {
    const items: Item[] = [];
    this.#items.push(items);
    for (let turn = 0; !this.#isOver; turn++) {
      const bytes = random.bytes(random.between(100, random.chance(0.05) ? 3_000_000 : 20_000));
      items.push({
        paths: await this.#write(kind, `item-${turn}`, bytes),
        sha256: sha256Of(bytes),
        size: bytes.length,
      });
      await this.#read(random.pick(items));
      if (items.length <= itemsCountMax && !random.chance(0.2)) continue;
      const [item] = items.splice(random.below(items.length), 1);
      // Every item is thus read at the end of its life.
      await this.#read(item!);
      for (const path of item!.paths) await this.#request(path, { method: 'DELETE' }, [200, 204, 404]);
      this.#deleted.push(item!.paths[0]!);
      this.counts.deletes++;
    }
  }

  async #write(kind: (typeof kinds)[number], name: string, bytes: Uint8Array): Promise<string[]> {
    const content = new Blob([new Uint8Array(bytes)]);
    if (kind === 'file') {
      const body = new FormData();
      body.append('file', content, name);
      const response = await this.#request('/api/v1/files', { method: 'POST', body }, [200, 201]);
      return [`/api/v1/files/${JSON.parse(`${response}`).data.file_id}`];
    }
    const paths = [...(kind === 'key' ? [`/cache/main/${name}`] : []), `/blobs/${hashHex(hashBytes(bytes))}`];
    await this.#request(paths[0]!, { method: 'PUT', body: content }, [200, 201, 204]);
    return paths;
  }

  async #read({ paths: [path], sha256 }: Item, server?: string): Promise<void> {
    if (sha256Of(await this.#request(path!, {}, [200], server)) !== sha256) throw new Error(`${path} has other bytes`);
  }

  async #request(path: string, init: RequestInit, expected: readonly number[], server?: string): Promise<Buffer> {
    for (this.counts.requests++; ; this.counts.retries++) {
      const { status, body } = await this.deployment
        .call(path, init, server)
        .then(async (response) => ({ status: response.status, body: Buffer.from(await response.arrayBuffer()) }))
        .catch(() => ({ status: 502, body: Buffer.alloc(0) }));
      if (expected.includes(status)) return body;
      if (![502, 503, 504].includes(status))
        throw new Error(`${init.method ?? 'GET'} ${path}: ${status} ${body.subarray(0, 300)}`);
      await sleep(200, undefined, { signal: this.signal });
    }
  }
}
