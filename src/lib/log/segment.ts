// One segment of the log: its open file, the salt that its records are checked against, and where it ends. The log holds one
// reference and every reader another. The file is closed with the last one, so readers can go on reading a removed segment.

import { assert } from '../../base/errors.js';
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

export class Segment {
  /** Undefined when both copies of the header are damaged: then nothing in the segment can be read. */
  readonly saltChecksum: number | undefined;
  #references = 1;

  constructor(
    readonly id: number,
    readonly file: OpenFile,
    readonly header: SegmentHeader | undefined,
    /** Records end here; whatever the file has behind it does not belong to the segment. */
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
    assert(this.#references > 0, 'a closed segment is not taken again');
    this.#references++;
  }

  async release(): Promise<void> {
    assert(this.#references > 0, 'a segment is given back once');
    if (--this.#references === 0) await this.file.close();
  }
}
