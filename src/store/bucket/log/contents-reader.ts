// Reads the tables of contents of registered log objects, and remembers the objects that are missing or damaged.

import { backoff } from '../../../base/async/backoff.js';
import { type Clock, sleep } from '../../../base/clock.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import { bucketLimits } from '../../../base/limits/bucket.js';
import type { Random } from '../../../base/random.js';
import type { ObjectStore } from '../../../lib/object-store/object-store.js';
import type { KvStore } from '../../../meta/kv.js';
import { type ObjectRow, sessionKey } from '../format/commit-log-rows.js';
import { Contents, encodeLogObject } from '../format/log-object.js';

export interface ContentsReaderDeps {
  readonly kv: Pick<KvStore, 'get'>;
  readonly objects: Pick<ObjectStore, 'get'>;
  readonly clock: Clock;
  readonly random: Random;
  /** This node's session. */
  readonly session: string;
  /** Called with each failed attempt. */
  readonly onTrouble: (error: unknown) => void;
}

export class ContentsReader {
  /** Registered objects that could not be read, so their entries are unknown to this node. */
  readonly #lost = new Map<string, ObjectRow>();

  constructor(
    private readonly deps: ContentsReaderDeps,
    private readonly signal: AbortSignal,
  ) {}

  get hasLost(): boolean {
    return this.#lost.size > 0;
  }

  isLost(name: string): boolean {
    return this.#lost.has(name);
  }

  /** Call when the object is no longer registered. */
  forget(name: string): void {
    this.#lost.delete(name);
  }

  /** The name of a lost object that can be read now. It still counts as lost, since its entries were not applied. */
  async findReadableAgain(): Promise<string | undefined> {
    for (const row of [...this.#lost.values()]) {
      const found = await this.#fetch(row).catch((error: unknown) => {
        if (errorCode(error) !== 'corrupt') throw error;
        return undefined;
      });
      if (found !== undefined) return row.name;
    }
    return undefined;
  }

  /**
   * Reads an object's table of contents, with retries. A lost or damaged object yields an empty one, so its blobs count
   * as missing. Fails if the object is gone and this session has expired. `known` bytes save the request.
   */
  async read(row: ObjectRow, known = row.contents): Promise<Contents> {
    const { clock, random, onTrouble } = this.deps;
    const { signal } = this;
    const { name } = row;
    if (known !== undefined) return new Contents(name, known);
    for (let failures = 0, damaged = 0; ; failures++) {
      try {
        const found = await this.#fetch(row);
        if (found !== undefined) return found;
        await this.#throwIfEnded();
        throw new CairnError('corrupt', `the object ${name} is registered in the metadata but missing from the bucket`);
      } catch (error) {
        const code = errorCode(error);
        if (signal.aborted || !['unavailable', 'timeout', 'corrupt'].includes(code)) throw error;
        onTrouble(error);
        if (code === 'corrupt' && ++damaged === bucketLimits.bucketDamagedAttemptsCount) {
          this.#lost.set(name, row);
          return new Contents(name, encodeLogObject(name, { revision: 0, replaces: [] }, []).contents);
        }
      }
      await sleep(clock, backoff(failures, bucketLimits.bucketRetryMilliseconds, random), signal);
    }
  }

  /** Undefined when there is no such object. */
  async #fetch({ name, contentsBytes }: ObjectRow): Promise<Contents | undefined> {
    const { signal } = this;
    const bytes = await this.deps.objects.get(name, { start: 0, end: contentsBytes }, { signal });
    return bytes && new Contents(name, bytes);
  }

  async #throwIfEnded(): Promise<void> {
    const { kv, session } = this.deps;
    if ((await kv.get(sessionKey(session))) !== undefined) return;
    throw new CairnError('failed_precondition', "this node's session has expired");
  }
}
