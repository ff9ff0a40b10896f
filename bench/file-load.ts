// The calls with which the scenarios of named files load a store.

import { randomBytes, randomFillSync, randomInt } from 'node:crypto';
import type { Subject } from './harness.js';
import type { FileStore } from './peers/file-stores.js';

/** Each of the concurrent callers has a `lane`. */
export type FileCall = (lane: number) => Promise<unknown>;

/** Shorter than any chunk. */
const changeStrideBytes = 32 * 1024;

/** Files of one size in one store. They are random, and no two share a chunk. */
export class FileLoad {
  readonly names: string[] = [];
  readonly prefix = `${randomBytes(4).toString('hex')}/`;
  readonly #contents: Buffer[] = [];

  constructor(
    readonly store: FileStore,
    readonly size: number,
  ) {}

  readonly put: FileCall = async (lane) => {
    const name = `${this.prefix}${randomBytes(8).toString('hex')}.bin`;
    await this.store.put(name, this.#newContent(lane));
    this.names.push(name);
  };

  readonly overwrite: FileCall = (lane) => this.store.put(this.#anyName(), this.#newContent(lane));

  readonly get: FileCall = () => this.getRange(this.size);

  async getRange(length: number): Promise<void> {
    const start = randomInt(this.size - length + 1);
    const headers = length < this.size ? { range: `bytes=${start}-${start + length - 1}` } : {};
    const received = await this.store.get(this.#anyName(), headers);
    if (received !== length) throw new Error(`${this.store.name} sent ${received} of ${length} bytes`);
  }

  /** Each run repeats the call for `seconds`, or `callsMax` times. */
  subject(call: FileCall, lanes: number, seconds: number, callsMax = Infinity): Subject {
    const run = async () => {
      const end = performance.now() + 1000 * seconds;
      let calls = 0;
      const repeat = async (lane: number) => {
        while (calls < callsMax && performance.now() < end) {
          calls++;
          await call(lane);
        }
      };
      await Promise.all(Array.from({ length: lanes }, (_, lane) => repeat(lane)));
      return calls;
    };
    return { name: this.store.name, server: this.store.servers, run };
  }

  #anyName(): string {
    return this.names[randomInt(this.names.length)]!;
  }

  #newContent(lane: number): Buffer {
    this.#contents[lane] ??= randomBytes(this.size);
    for (let at = 0; at < this.size; at += changeStrideBytes) randomFillSync(this.#contents[lane], at, 8);
    return this.#contents[lane];
  }
}
