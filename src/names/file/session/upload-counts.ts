// Limits the number of an account's unfinished uploads. A server adds its own new sessions to its last count. That errs upwards,
// so it counts again before it refuses. The sessions that other servers create show in the next count.

import { SingleFlight } from '../../../base/async/single-flight.js';
import { type Clock, sleep } from '../../../base/clock.js';
import { CairnError } from '../../../base/errors.js';
import { decodeWriter } from '../../../base/names/writer.js';
import type { KvStore } from '../../../meta/kv.js';
import type { UploadRow } from '../upload-rows.js';
import { scanUploads } from './upload-index.js';

/** Listings and sweeps keep the names of all sessions in memory. */
export const accountUploadsCountMax = 20_000;
/** After a count, the next one waits this many times as long as it took. */
const uploadCountPauseFactor = 4;

const accountOf = ({ by }: Pick<UploadRow, 'by'>) => decodeWriter(by)?.account ?? '';

export class UploadCounts {
  #byAccount: Map<string, number> | undefined;
  readonly #counting = new SingleFlight<void>();
  /** In monotonic time. */
  #pausedUntil = 0;

  constructor(private readonly deps: { readonly kv: Pick<KvStore, 'range'>; readonly clock: Clock }) {}

  /** Counts a session that is about to be created. Throws `no_space`. */
  async add(row: Pick<UploadRow, 'by'>): Promise<void> {
    const account = accountOf(row);
    const isFull = () => (this.#byAccount?.get(account) ?? 0) >= accountUploadsCountMax;
    if (this.#byAccount === undefined || isFull()) await this.#counting.run(0, () => this.#count());
    if (isFull()) {
      const advice = 'complete some, or abort them with the tool that began them or with `cairn file abort`';
      throw new CairnError(
        'no_space',
        `an account can have at most ${accountUploadsCountMax} unfinished uploads: ${advice}`,
      );
    }
    this.#byAccount!.set(account, (this.#byAccount!.get(account) ?? 0) + 1);
  }

  async #count(): Promise<void> {
    const { kv, clock } = this.deps;
    if (clock.monotonic() < this.#pausedUntil) await sleep(clock, this.#pausedUntil - clock.monotonic());
    const [start, counts] = [clock.monotonic(), new Map<string, number>()];
    for await (const { row } of scanUploads(kv, '')) counts.set(accountOf(row), (counts.get(accountOf(row)) ?? 0) + 1);
    this.#byAccount = counts;
    this.#pausedUntil = clock.monotonic() + uploadCountPauseFactor * (clock.monotonic() - start);
  }
}
