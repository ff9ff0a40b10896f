// Detects a stalled disk: one that neither finishes nor fails its syncs. A probe rewrites and syncs one block of a file
// that has no name, so it measures this disk alone. A busy disk may delay the probe, but it finishes other syncs
// meanwhile.

import { join, sep } from 'node:path';
import type { DiskState } from '../../api/common/serving-state.js';
import type { Listeners } from '../../base/async/listeners.js';
import type { Clock } from '../../base/clock.js';
import type { FileSystem, OpenFile } from '../../lib/log/file-system.js';

/** The watch counts ticks, so that a pause of this process does not count against the disk. */
export const diskTickMilliseconds = 1000;
const ticksPerProbeCount = 2;
/** Ticks for which the probe has waited without any sync ending, after which the disk is stalled. */
export const stalledTicksCount = 10;
const block = new Uint8Array(4096);

export interface DiskWatchDeps {
  readonly fs: Pick<FileSystem, 'create' | 'remove'>;
  /** This process must hold its lock. */
  readonly directory: string;
  /** Reports the path of each file that was synced. */
  readonly syncs: Pick<Listeners<[string]>, 'add'>;
  readonly clock: Pick<Clock, 'after'>;
  /** False lets the disk rest. */
  needsProbe(): boolean;
  onChange(state: DiskState): void;
}

export class DiskWatch {
  #file: OpenFile | undefined;
  #probing: Promise<void> | undefined;
  #ticksCount = 0;
  #silentTicksCount = 0;
  #state: DiskState = 'ok';
  #cancelTick = () => {};
  #stopListening = () => {};

  private constructor(private readonly deps: DiskWatchDeps) {}

  static async open(deps: DiskWatchDeps): Promise<DiskWatch> {
    const watch = new DiskWatch(deps);
    // On a full disk, the probes try again.
    await watch.#openFile().catch(() => {});
    const prefix = join(deps.directory, sep);
    watch.#stopListening = deps.syncs.add((path) => {
      if (watch.#silentTicksCount > 0 && path.startsWith(prefix)) watch.#setSilence(0);
    });
    watch.#scheduleTick();
    return watch;
  }

  async close(): Promise<void> {
    this.#cancelTick();
    this.#stopListening();
    await this.#probing;
    await this.#file?.close();
  }

  #scheduleTick(): void {
    this.#cancelTick = this.deps.clock.after(diskTickMilliseconds, () => {
      this.#scheduleTick();
      if (this.#probing !== undefined) this.#setSilence(this.#silentTicksCount + 1);
      else if (++this.#ticksCount % ticksPerProbeCount === 0 && this.deps.needsProbe()) this.#probing = this.#probe();
    });
  }

  async #probe(): Promise<void> {
    try {
      const file = await this.#openFile();
      await file.write([block], 0);
      await file.sync();
    } catch {
      // An error is a response. The store and the metadata report a full or failed disk.
    }
    this.#probing = undefined;
    this.#setSilence(0);
  }

  async #openFile(): Promise<OpenFile> {
    if (this.#file !== undefined) return this.#file;
    const { fs, directory } = this.deps;
    const path = join(directory, 'probe.new');
    await fs.remove(path);
    this.#file = await fs.create(path);
    await fs.remove(path);
    return this.#file;
  }

  #setSilence(ticksCount: number): void {
    this.#silentTicksCount = ticksCount;
    const state = ticksCount === 0 ? 'ok' : ticksCount < stalledTicksCount ? 'slow' : 'stalled';
    if (state === this.#state) return;
    this.#state = state;
    this.deps.onChange(state);
  }
}
