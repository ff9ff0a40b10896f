// One paced scan of the key records, which feeds every reader that is due: the namespace meter, the quotas, and the
// removal of stale records. It runs at the pace of the most urgent reader that takes part or waits for the next scan.
// A reader that fails drops out, and the scan continues for the others.

import type { Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { gatewayLimits } from '../../base/limits/gateway.js';
import { gcLimits } from '../../base/limits/gc.js';
import type { ListedKeyRecord } from '../../base/store/key-record-store.js';
import type { Task } from '../../base/tasks/task.js';
import type { TaskRunner } from '../../base/tasks/task-runner.js';

export interface KeyReader<Listed = ListedKeyRecord> {
  /** When the reader next needs a scan, in monotonic time. Infinite if it needs none. */
  dueAt(): number;
  readonly isUrgent?: true;
  /** Reads all pages, and must postpone `dueAt`, also if it fails. `pause` paces any further work. */
  read(forEachPage: ForEachPage<Listed>, pause: () => Promise<void>): Promise<void>;
}

/** Resolves after the last page, and rejects if the listing or `visit` fails. Call it once, before the first `await`. */
export type ForEachPage<Listed = ListedKeyRecord> = (visit: Visitor<Listed>['visit']) => Promise<void>;

interface Visitor<Listed> {
  visit(page: readonly Listed[]): Promise<void>;
  resolve(): void;
  reject(error: unknown): void;
}

export interface KeyScanDeps<Listed> {
  readonly name: string;
  /** Lists the records after a key. An empty result marks the end. */
  list(after: BlobHash | undefined, limit: number): Promise<readonly Listed[]>;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly tasks: TaskRunner;
}

export class KeyScan<Listed extends ListedKeyRecord = ListedKeyRecord> {
  readonly #task: Task;
  readonly #readers = new Set<KeyReader<Listed>>();
  readonly #reading = new Set<KeyReader<Listed>>();
  /** The errors of the readers whose last pass failed. Another reader's success must not hide them. */
  readonly #failures = new Map<KeyReader<Listed>, unknown>();

  constructor(private readonly deps: KeyScanDeps<Listed>) {
    this.#task = deps.tasks.add({
      name: deps.name,
      intervalMilliseconds: () => {
        const dueAt = Math.min(...Array.from(this.#readers, (reader) => reader.dueAt()));
        return Math.min(gcLimits.staleKeyRecordsPauseMilliseconds, dueAt - deps.clock.monotonic());
      },
      isDue: () => this.#due().length + this.#failures.size > 0,
      run: () => this.#run(),
    });
  }

  /** Returns a function that removes the reader. */
  add(reader: KeyReader<Listed>): () => void {
    this.#readers.add(reader);
    this.wake();
    return () => this.#readers.delete(reader);
  }

  /** Call this when a reader has become due earlier. Otherwise the scan notices that within a minute. */
  wake(): void {
    if (this.#due().length > 0) void this.#task.join();
    else this.#task.start();
  }

  /** Waits for the reader's pass if it is running or due. Meanwhile the scan does not rest. */
  hurry(reader: KeyReader<Listed>): Promise<void> {
    return this.#task.hurry(async () => {
      if (this.#reading.has(reader)) await this.#task.settled();
      else if (this.#due().includes(reader)) await this.#task.runNow();
    });
  }

  close(): Promise<void> {
    return this.#task.close();
  }

  #due(): KeyReader<Listed>[] {
    const now = this.deps.clock.monotonic();
    return [...this.#readers].filter((reader) => reader.dueAt() <= now);
  }

  async #run(): Promise<void> {
    const isUrgent = () => [...this.#reading, ...this.#due()].some((reader) => reader.isUrgent);
    const pause = this.#task.pacer(() => (isUrgent() ? 'urgent' : 'idle'));
    const visitors = new Set<Visitor<Listed>>();
    const forEachPage: ForEachPage<Listed> = (visit) =>
      new Promise((resolve, reject) => visitors.add({ visit, resolve, reject }));
    const passes = this.#due().map(async (reader) => {
      this.#reading.add(reader);
      this.#failures.delete(reader);
      await reader.read(forEachPage, pause).catch((error: unknown) => this.#failures.set(reader, error));
      this.#reading.delete(reader);
    });
    await Promise.all([this.#feed(visitors, pause), ...passes]);
    for (const [reader, error] of this.#failures) {
      if (reader.dueAt() < Number.POSITIVE_INFINITY) throw error;
      this.#failures.delete(reader);
    }
  }

  async #feed(visitors: Set<Visitor<Listed>>, pause: () => Promise<void>): Promise<void> {
    try {
      for (let after: BlobHash | undefined; visitors.size > 0; await pause()) {
        after = await this.#feedPage(visitors, after);
        if (after === undefined) break;
      }
      for (const { resolve } of visitors) resolve();
    } catch (error) {
      for (const { reject } of visitors) reject(error);
    }
  }

  /**
   * Returns the last key of the page, or undefined at the end. The page must not live through the pause that follows, or V8
   * would move every record of a scan to the old generation.
   */
  async #feedPage(visitors: Set<Visitor<Listed>>, after: BlobHash | undefined): Promise<BlobHash | undefined> {
    const page = await this.deps.list(after, gatewayLimits.namespacePageCountMax);
    if (page.length === 0) return undefined;
    for (const visitor of visitors) {
      await visitor.visit(page).catch((error: unknown) => {
        visitors.delete(visitor);
        visitor.reject(error);
      });
    }
    return page.at(-1)!.key;
  }
}
