// Reads the segments of a log that another thread writes, through an LRU cache of open files. An open record keeps its
// segment open. The writer's thread must report removed segments to `forget`; until then their files use disk space.

import { join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { descriptorsFor } from '../../base/node/descriptor-limit.js';
import type { ByteRange } from '../../base/range.js';
import type { FileSystem, OpenFile } from './file-system.js';
import { fillNow } from './read-promptly.js';
import type { LogPosition } from './record.js';
import { RecordReader } from './record-reader.js';
import { Segment, segmentFileName } from './segment.js';
import { decodeSegmentHeader, segmentHeaderAreaBytes } from './segment-header.js';

export class SegmentFiles {
  /** Least recently used first. */
  readonly #segments = new Map<number, Promise<Segment<OpenFile>>>();
  /** Those of `#segments` that have been opened. */
  readonly #opened = new Map<number, Segment<OpenFile>>();

  #descriptors: ReadonlyMap<number, number> | undefined;

  constructor(
    private readonly fs: FileSystem,
    private readonly directory: string,
    private readonly countMax = descriptorsFor('workerSegments'),
  ) {}

  /** From now on, opens segments through the writer's `Log.descriptors`, because their paths name no files or other ones. */
  useDescriptors(descriptors: ReadonlyMap<number, number>): void {
    this.#descriptors = descriptors;
  }

  /** As `Log.openRecord`: `not_found` when the segment is gone, `corrupt` when there is no such record. */
  async openRecord(at: LogPosition, lengthHint: number, ahead?: ByteRange): Promise<RecordReader> {
    const segment = await this.#pin(at.segment);
    return RecordReader.open(segment, at.offset, lengthHint, ahead);
  }

  /** As `Log.openRecordNow`. */
  openRecordNow(at: LogPosition, lengthHint: number, scratch?: Uint8Array): RecordReader | undefined {
    const segment = this.#opened.get(at.segment);
    return segment && RecordReader.openNow(segment, at.offset, lengthHint, scratch);
  }

  /** As `Log.fillNow`. */
  fillNow(segment: number, target: Uint8Array, position: number): boolean {
    const file = this.#opened.get(segment)?.file;
    return file !== undefined && fillNow(file, target, position);
  }

  async #pin(id: number): Promise<Segment<OpenFile>> {
    const segment = await this.#take(id);
    // Safe if `forget` ran during the opening: its callback runs after ours and releases then.
    segment.acquire();
    return segment;
  }

  #take(id: number): Promise<Segment<OpenFile>> {
    let opening = this.#segments.get(id);
    this.#segments.delete(id);
    if (opening === undefined) {
      const begun = this.#open(id);
      begun.then(
        (segment) => {
          if (this.#segments.get(id) === begun) this.#opened.set(id, segment);
        },
        () => {
          if (this.#segments.get(id) === begun) this.#segments.delete(id);
        },
      );
      opening = begun;
    }
    this.#segments.set(id, opening);
    for (const oldest of this.#segments.keys()) {
      if (this.#segments.size <= this.countMax) break;
      this.forget(oldest);
    }
    return opening;
  }

  async #open(id: number): Promise<Segment<OpenFile>> {
    const fd = this.#descriptors?.get(id);
    const file = await this.fs.open(
      fd === undefined ? join(this.directory, segmentFileName(id)) : `/dev/fd/${fd}`,
      'read',
    );
    if (file === undefined) throw new CairnError('not_found', `the log has no segment ${id}`);
    try {
      const area = new Uint8Array(segmentHeaderAreaBytes);
      const got = await file.read(area, 0);
      const header = decodeSegmentHeader(area.subarray(0, got));
      // The end is not known, since the segment may grow; rows point only to what has been written.
      return new Segment(id, file, header?.segment === id ? header : undefined, Number.MAX_SAFE_INTEGER, false);
    } catch (error) {
      await file.close();
      throw error;
    }
  }

  /** Closes a segment as soon as no record of it is held open. */
  forget(id: number): void {
    const opening = this.#segments.get(id);
    this.#segments.delete(id);
    this.#opened.delete(id);
    // A segment that could not be opened needs no closing, and no caller waits for an error of closing.
    opening?.then((segment) => segment.release()).catch(() => {});
  }

  close(): void {
    for (const id of [...this.#segments.keys()]) this.forget(id);
  }
}
