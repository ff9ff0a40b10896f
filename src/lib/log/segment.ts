// One segment of the log: its open file, its salt and its end. It is reference-counted by the log and by each reader,
// so readers can keep reading a removed segment.

import { assert } from '../../base/errors.js';
import type { PooledFile } from './file-pool.js';
import type { OpenFile } from './file-system.js';
import { checksumOfSalt } from './record.js';
import { type SegmentHeader, segmentHeaderAreaBytes } from './segment-header.js';

export interface SegmentInfo {
  readonly id: number;
  /** Up to the segment's end, its header area included. */
  readonly bytes: number;
  /** No more records are added. */
  readonly sealed: boolean;
}

const fileNamePattern = /^([0-9a-f]{16})\.log$/;

export function segmentFileName(id: number): string {
  return `${id.toString(16).padStart(16, '0')}.log`;
}

/** The segment a file name stands for; undefined for other files. */
export function parseSegmentFileName(name: string): number | undefined {
  const hex = fileNamePattern.exec(name)?.[1];
  const id = hex === undefined ? 0 : Number.parseInt(hex, 16);
  return Number.isSafeInteger(id) && id > 0 ? id : undefined;
}

export class Segment<File extends OpenFile = PooledFile> {
  /** Undefined when both copies of the header are damaged: then nothing in the segment can be read. */
  readonly saltChecksum: number | undefined;
  #references = 1;

  constructor(
    readonly id: number,
    readonly file: File,
    readonly header: SegmentHeader | undefined,
    /** Records end here. Any later bytes of the file are not part of the segment. */
    public end: number,
    public sealed: boolean,
  ) {
    this.saltChecksum = header === undefined ? undefined : checksumOfSalt(header.salt);
  }

  get info(): SegmentInfo {
    return { id: this.id, bytes: this.end, sealed: this.sealed };
  }

  get isEmpty(): boolean {
    return this.end <= segmentHeaderAreaBytes;
  }

  acquire(): void {
    assert(this.#references > 0, 'a closed segment is not acquired');
    this.#references++;
  }

  async release(): Promise<void> {
    assert(this.#references > 0, 'each reference to a segment is released once');
    if (--this.#references === 0) await this.file.close();
  }
}
