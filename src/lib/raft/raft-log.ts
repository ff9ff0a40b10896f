// The uncompacted part of the log, in memory. The caller of `compact` bounds its size.
//
//   base ≤ applied ≤ commit ≤ last    stable ≤ issued ≤ last
//
// Entries up to `issued` have been handed to storage, and those up to `stable` are durable. Only entries that are both
// committed and stable are applied, so the log still holds them after a crash.

import { assert } from '../../base/errors.js';
import { type Entry, entryBytes } from './entry.js';

export interface LogStart {
  readonly baseIndex: number;
  readonly baseTerm: number;
  /** From `baseIndex` + 1 on, without gaps; all of them durable. */
  readonly entries: readonly Entry[];
  readonly commit: number;
  readonly applied: number;
}

interface IssuedAppend {
  readonly sequence: number;
  /** The first index that this write contains; 0 if it replaces the log. */
  readonly first: number;
  readonly last: number;
}

export class RaftLog {
  #baseIndex: number;
  #baseTerm: number;
  #entries: Entry[];
  /** Prefix sums of the entries' sizes, including compacted entries. */
  #bytesUpTo: number[] = [];
  #bytesBefore = 0;
  #commit: number;
  #stable: number;
  #issued: number;
  #replaced = false;
  readonly #writing: IssuedAppend[] = [];
  applied: number;

  constructor(start: LogStart) {
    this.#baseIndex = start.baseIndex;
    this.#baseTerm = start.baseTerm;
    this.#entries = [];
    this.#commit = start.commit;
    this.applied = start.applied;
    this.#push(start.entries);
    this.#stable = this.lastIndex;
    this.#issued = this.lastIndex;
    assert(start.baseIndex <= start.applied && start.applied <= start.commit, 'applied is between base and commit');
    assert(start.commit <= this.lastIndex, 'what is committed is in the log');
  }

  get baseIndex(): number {
    return this.#baseIndex;
  }

  get baseTerm(): number {
    return this.#baseTerm;
  }

  get lastIndex(): number {
    return this.#baseIndex + this.#entries.length;
  }

  get lastTerm(): number {
    return this.termAt(this.lastIndex)!;
  }

  get commit(): number {
    return this.#commit;
  }

  get stable(): number {
    return this.#stable;
  }

  /** Undefined if the log does not hold the entry. */
  termAt(index: number): number | undefined {
    if (index === this.#baseIndex) return this.#baseTerm;
    return this.#entries[index - this.#baseIndex - 1]?.term;
  }

  entryAt(index: number): Entry | undefined {
    return this.#entries[index - this.#baseIndex - 1];
  }

  /** Bytes of the entries after `from`, up to and including `to`. */
  bytesBetween(from: number, to: number): number {
    return Math.max(0, this.#bytesTo(to) - this.#bytesTo(from));
  }

  /** The last index at or before `end` that leaves at least `bytes` bytes of entries up to `end`; the base if there is none. */
  indexBefore(end: number, bytes: number): number {
    let low = this.#baseIndex;
    let high = Math.max(low, end);
    while (low < high) {
      const middle = Math.ceil((low + high) / 2);
      if (this.bytesBetween(middle, end) >= bytes) low = middle;
      else high = middle - 1;
    }
    return low;
  }

  #bytesTo(index: number): number {
    const at = Math.min(index, this.lastIndex) - this.#baseIndex - 1;
    return at < 0 ? this.#bytesBefore : this.#bytesUpTo[at]!;
  }

  /** Entries from `from` up to and including `to`, of at most `bytesMax` bytes, but at least one if there is any. */
  slice(from: number, to: number, bytesMax: number): Entry[] {
    assert(from > this.#baseIndex, 'a slice begins after the base');
    const end = Math.min(to, this.lastIndex);
    const found: Entry[] = [];
    let bytes = 0;
    for (let index = from; index <= end; index++) {
      const entry = this.entryAt(index)!;
      bytes += entryBytes(entry);
      if (found.length > 0 && bytes > bytesMax) break;
      found.push(entry);
    }
    return found;
  }

  matches(index: number, term: number): boolean {
    return this.termAt(index) === term;
  }

  /** Whether a log that ends with this index and term is at least as up to date as this one. */
  isUpToDate(lastIndex: number, lastTerm: number): boolean {
    return lastTerm > this.lastTerm || (lastTerm === this.lastTerm && lastIndex >= this.lastIndex);
  }

  /** The last index up to `index` whose term is at most `term`. Used to skip conflicting entries in one step. */
  lastNotAbove(index: number, term: number): number {
    let at = Math.min(index, this.lastIndex);
    while (at > this.#baseIndex && this.termAt(at)! > term) at--;
    return at;
  }

  /** Appends at the end, as only a leader does. */
  append(entries: readonly Entry[]): void {
    assert(entries[0]?.index === this.lastIndex + 1, 'a leader appends at the end');
    this.#push(entries);
  }

  /**
   * Appends entries that follow a known match. Entries already present are kept, and so is everything after them, since
   * the message may be stale. The log is truncated at the first entry with a conflicting term.
   */
  merge(entries: readonly Entry[]): void {
    const fresh = entries.findIndex((entry) => this.termAt(entry.index) !== entry.term);
    if (fresh === -1) return;
    const first = entries[fresh]!.index;
    assert(first > this.#commit, 'a committed entry is never replaced');
    const keep = first - this.#baseIndex - 1;
    this.#entries.length = keep;
    this.#bytesUpTo.length = keep;
    this.#stable = Math.min(this.#stable, first - 1);
    this.#issued = Math.min(this.#issued, first - 1);
    this.#push(fresh === 0 ? entries : entries.slice(fresh));
  }

  #push(entries: readonly Entry[]): void {
    let bytes = this.#bytesTo(this.lastIndex);
    for (const entry of entries) {
      assert(entry.index === this.lastIndex + 1, 'the log has no gaps');
      bytes += entryBytes(entry);
      this.#entries.push(entry);
      this.#bytesUpTo.push(bytes);
    }
  }

  /** Never lowers the commit index. */
  commitTo(index: number): void {
    assert(index <= this.lastIndex, 'what is committed is in the log');
    this.#commit = Math.max(this.#commit, index);
  }

  /** Drops all entries; the log begins after a snapshot. */
  replace(index: number, term: number): void {
    assert(index > this.#commit, 'a snapshot brings something new');
    this.#baseIndex = index;
    this.#baseTerm = term;
    this.#entries = [];
    this.#bytesBefore = 0;
    this.#bytesUpTo = [];
    this.#commit = index;
    this.#stable = 0;
    this.#issued = index;
    this.#replaced = true;
  }

  /** Drops all entries up to `index`. */
  compact(index: number): void {
    assert(index <= this.applied, 'only applied entries are compacted');
    if (index <= this.#baseIndex) return;
    const count = index - this.#baseIndex;
    this.#baseTerm = this.termAt(index)!;
    this.#bytesBefore = this.#bytesTo(index);
    this.#entries = this.#entries.slice(count);
    this.#bytesUpTo = this.#bytesUpTo.slice(count);
    this.#baseIndex = index;
  }

  /** Whether there are changes that have not been handed to storage. */
  get hasUnissued(): boolean {
    return this.#replaced || this.#issued < this.lastIndex;
  }

  /** Returns the contents of write `sequence`. If `replaces` is set, the stored log and its base must be discarded. */
  issue(sequence: number): { readonly entries: Entry[]; readonly replaces: boolean } {
    const replaces = this.#replaced;
    const entries = this.#entries.slice(this.#issued - this.#baseIndex);
    const first = replaces ? 0 : this.#issued + 1;
    this.#writing.push({ sequence, first, last: this.lastIndex });
    this.#issued = this.lastIndex;
    this.#replaced = false;
    return { entries, replaces };
  }

  /** All writes up to `sequence` are durable. Entries that a later write replaces do not count. */
  written(sequence: number): void {
    let last = -1;
    while (this.#writing.length > 0 && this.#writing[0]!.sequence <= sequence) last = this.#writing.shift()!.last;
    if (last === -1 || this.#replaced) return;
    // Entries past `issued` have since been overwritten in memory, and their replacements are not yet issued.
    let stable = Math.min(last, this.#issued);
    for (const { first } of this.#writing) stable = Math.min(stable, first - 1);
    this.#stable = Math.max(this.#stable, stable);
  }
}
