// Remembers the cache keys whose last upload was refused for its size or for lack of space, so that their misses have that
// cause. It is a direct-mapped table of fixed size, which all threads read and write without a lock: a slot's check word
// covers its other words, so a torn slot matches no key. An accepted upload does not touch the table. Readers instead
// compare the time of the refusal with that of the key's record.

import type { Clock } from '../../base/clock.js';
import type { BlobHash } from '../../base/digest.js';
import { type MissLimit, missLimitKinds } from '../../base/names/miss-cause.js';
import { highKey, lowKey, shareWords } from '../../store/eviction/use-table.js';
import { deletedKeyMilliseconds } from './stale-key-records.js';

const slotsCount = 2 ** 14;
/** The words of a slot: see docs/reference/formats.md, "Evicted and refused keys". */
const [checkAt, limitAt, secondsAt, millisecondsAt, slotWords] = [0, 1, 2, 3, 4];
/** The low bits of the limit word number its kind from 1. The length of a quota's namespace follows the flag. */
const [kindMask, isOutdatedFlag, lengthShift] = [7, 8, 8];

export interface KeyRefusal {
  /** Undefined if no setting has caused it, as on a full disk. */
  readonly kind: MissLimit['kind'] | undefined;
  /** The quota's namespace is the start of the key's name, and has this length. 0 if it is unknown. */
  readonly quotaLength: number;
  /** In Unix milliseconds. */
  readonly at: number;
}

export function shareRefusedKeys(): Int32Array<SharedArrayBuffer> {
  return shareWords(slotsCount * slotWords);
}

export class RefusedKeys {
  constructor(
    private readonly words: Int32Array,
    private readonly clock: Pick<Clock, 'now'>,
  ) {}

  add(recordKey: BlobHash, { kind, quotaLength }: Omit<KeyRefusal, 'at'>): void {
    const limit = (kind === undefined ? 0 : 1 + missLimitKinds.indexOf(kind)) | (quotaLength << lengthShift);
    this.#write(recordKey, limit, this.clock.now());
  }

  /** Returns the key's refusal of the last week, unless the key was written after it. */
  find(recordKey: BlobHash, writtenAt = 0): KeyRefusal | undefined {
    const slot = this.#read(recordKey);
    if (slot === undefined || slot.isOutdated || slot.at < writtenAt) return undefined;
    return { kind: missLimitKinds[(slot.limit & kindMask) - 1], quotaLength: slot.limit >>> lengthShift, at: slot.at };
  }

  /** Call this before a record is dropped, because `find` then no longer gets its time. */
  onDropped(recordKey: BlobHash, writtenAt: number): void {
    const slot = this.#read(recordKey);
    if (slot !== undefined && slot.at < writtenAt) this.#write(recordKey, slot.limit | isOutdatedFlag, slot.at);
  }

  /** Undefined if the key's slot is empty, belongs to another key, or is older than a week. */
  #read(recordKey: BlobHash) {
    const start = startOf(recordKey);
    const seconds = this.words[start + secondsAt]!;
    if (seconds === 0) return undefined;
    const [limit, milliseconds] = [this.words[start + limitAt]!, this.words[start + millisecondsAt]!];
    const at = 1000 * (seconds >>> 0) + milliseconds;
    if (at <= this.clock.now() - deletedKeyMilliseconds) return undefined;
    if (this.words[start + checkAt] !== (highKey(recordKey) ^ limit ^ seconds ^ milliseconds)) return undefined;
    return { limit, at, isOutdated: (limit & isOutdatedFlag) !== 0 };
  }

  #write(recordKey: BlobHash, limit: number, at: number): void {
    const [seconds, milliseconds] = [Math.floor(at / 1000), Math.floor(at % 1000)];
    const check = highKey(recordKey) ^ limit ^ seconds ^ milliseconds;
    this.words.set([check, limit, seconds, milliseconds], startOf(recordKey));
  }
}

const startOf = (recordKey: BlobHash) => (lowKey(recordKey) & (slotsCount - 1)) * slotWords;
