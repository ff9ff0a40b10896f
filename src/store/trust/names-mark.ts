// The record, beside the blobs, of whether a store has ever had names. A cache that never had any has nothing to protect
// after a loss, and this record outlives the metadata that would show it. It consists of two empty files:
//
//   no-names    the only evidence: without it, the store may have names. Removed before the first name is committed
//   has-names   keeps `no-names` from being written again once all names are deleted

import { join } from 'node:path';
import { Semaphore } from '../../base/async/semaphore.js';
import { errorCode } from '../../base/errors.js';
import { nodeFileSystem as fs } from '../../lib/log/node-file-system.js';
import { currentRevision } from '../../meta/current-revision.js';
import { keyName, prefixRange, textKey } from '../../meta/keys.js';
import type { KvStore, Operation, Txn } from '../../meta/kv.js';
import { isProgressInStep, readReachedRevision } from './metadata-progress.js';

const [noNames, hasNames] = ['no-names', 'has-names'];

/** This process must hold the lock of the data directory. */
export class NamesMark {
  readonly #changes = new Semaphore(1);

  private constructor(
    private readonly data: string,
    /** Those of the metadata rows that are names. */
    private readonly prefixes: readonly string[],
    private state: 'unknown' | 'no-names' | 'has-names',
  ) {}

  static async open(data: string, prefixes: readonly string[]): Promise<NamesMark> {
    const files = await fs.list(data);
    const state = files.includes(noNames) ? 'no-names' : 'unknown';
    const mark = new NamesMark(data, prefixes, state);
    if (files.includes(hasNames)) await mark.recordNames();
    return mark;
  }

  /** Whether the store is known never to have had names. */
  get isNameless(): boolean {
    return this.state === 'no-names';
  }

  /** Whether nothing is recorded yet. */
  get isUnknown(): boolean {
    return this.state === 'unknown';
  }

  /** At a start, before `trackProgress`: accounts for the names that other nodes, commands or releases have written. */
  async catchUp(kv: KvStore): Promise<void> {
    if (this.state === 'has-names') return;
    const pages = this.prefixes.map((prefix) => kv.range(prefixRange(textKey(prefix)), { limit: 1, keysOnly: true }));
    if ((await Promise.all(pages)).some(({ items }) => items.length > 0)) return this.recordNames();
    if (!this.isNameless || isProgressInStep(this.data)) return;
    // A program that ignores this record may have written names, which this metadata lacks.
    if ((await currentRevision(kv)) < (readReachedRevision(this.data) ?? Number.POSITIVE_INFINITY))
      await this.#withdraw();
  }

  /** Returns the metadata, with a `txn` that records a name before it commits one. */
  guard(kv: KvStore): KvStore {
    const isName = (operation: Operation) =>
      operation.kind === 'put' && this.prefixes.some((prefix) => keyName(operation.key).startsWith(prefix));
    const isFirst = ({ success, failure }: Txn) =>
      this.state !== 'has-names' && (success.some(isName) || failure?.some(isName));
    return {
      get: (...request) => kv.get(...request),
      range: (...request) => kv.range(...request),
      count: (...request) => kv.count(...request),
      txn: (txn) => (isFirst(txn) ? this.recordNames().then(() => kv.txn(txn)) : kv.txn(txn)),
      watch: (range, options) => kv.watch(range, options),
      compact: (revision) => kv.compact(revision),
      status: () => kv.status(),
      close: () => kv.close(),
    };
  }

  /** Call this while the store is trusted and has no names. Does nothing if it is known to have had some. */
  recordNone(): Promise<void> {
    return this.#changes.run(async () => {
      if (!this.isUnknown) return;
      this.state = 'no-names';
      await this.#create(noNames);
    });
  }

  /** Resolves when `no-names` is durably gone. Works on a full disk. */
  recordNames(): Promise<void> {
    return this.#changes.run(async () => {
      if (this.state === 'has-names') return;
      if (this.isNameless) await this.#withdraw();
      // The next start writes it if a name is left.
      await this.#create(hasNames).catch((error: unknown) => {
        if (errorCode(error) === 'internal') throw error;
      });
      this.state = 'has-names';
    });
  }

  async #withdraw(): Promise<void> {
    await fs.remove(join(this.data, noNames));
    await fs.syncDirectory(this.data);
    this.state = 'unknown';
  }

  async #create(name: string): Promise<void> {
    if ((await fs.list(this.data)).includes(name)) return;
    await (await fs.create(join(this.data, name))).close();
    await fs.syncDirectory(this.data);
  }
}
