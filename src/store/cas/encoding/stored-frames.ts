// Reads and verifies the frames of a compressed blob: from the payload of its record, or from a file whose frame table
// is that payload.

import { CairnError } from '../../../base/errors.js';
import { storeLimits } from '../../../base/limits/store.js';
import type { ByteRange } from '../../../base/range.js';
import type { OpenFile } from '../../../lib/log/file-system.js';
import { readPromptly } from '../../../lib/log/read-promptly.js';
import type { RecordReader } from '../../../lib/log/record-reader.js';
import { frameEntryBytes } from '../rows/blob-records.js';
import { FrameTable } from './frame-table.js';

/** Entries of a frame table that an open blob keeps in memory. They cover 256 MiB, and take 48 KiB. */
export const framePageBlocks = 4096;

export interface StoredFrames {
  /** One frame for each block in [firstBlock, blockEnd). Throws `corrupt` if one is damaged. They may be in `scratch`. */
  read(firstBlock: number, blockEnd: number, scratch?: Uint8Array): Promise<Uint8Array[]>;
  close(): Promise<void>;
}

/** `starts` has the offset of each frame in the payload. The record's own checksums cover the frames. */
export function packedFrames(record: RecordReader, starts: readonly number[]): StoredFrames {
  const startOf = (block: number) => starts[block] ?? record.payloadBytes;
  return {
    async read(firstBlock, blockEnd, scratch) {
      const bytes = await record.read({ start: startOf(firstBlock), end: startOf(blockEnd) }, scratch);
      return splitAt(bytes, firstBlock, blockEnd, startOf);
    },
    close: () => record.close(),
  };
}

export interface FileFramesDeps {
  readonly file: Pick<OpenFile, 'path' | 'read' | 'readNow'>;
  /** Owned and closed by the `FileFrames`. */
  readonly record: RecordReader;
  readonly closeFile: () => Promise<void>;
}

export class FileFrames implements StoredFrames {
  #page: FrameTable | undefined;

  constructor(private readonly deps: FileFramesDeps) {}

  async read(firstBlock: number, blockEnd: number, scratch?: Uint8Array): Promise<Uint8Array[]> {
    const { file } = this.deps;
    const page = this.#page?.covers(firstBlock, blockEnd) ? this.#page : await this.#loadPage(firstBlock);
    const start = page.startOf(firstBlock);
    const length = page.startOf(blockEnd) - start;
    const bytes = scratch && scratch.length >= length ? scratch.subarray(0, length) : Buffer.allocUnsafeSlow(length);
    const got = await readPromptly(file, bytes, start);
    if (got < bytes.length) throw new CairnError('corrupt', `${file.path} ends ${bytes.length - got} bytes too early`);
    const frames = splitAt(bytes, firstBlock, blockEnd, (block) => page.startOf(block));
    const wrong = frames.findIndex((frame, index) => !page.matches(firstBlock + index, frame));
    if (wrong < 0) return frames;
    throw new CairnError('corrupt', `${file.path} is damaged: frame ${firstBlock + wrong} has a wrong checksum`);
  }

  /** The part of the file that has the frames for a range of the blob. */
  async locate({ start, end }: ByteRange): Promise<ByteRange> {
    const [firstBlock, blockEnd] = [
      Math.floor(start / storeLimits.blockBytes),
      Math.ceil(end / storeLimits.blockBytes),
    ];
    const page = this.#page?.covers(firstBlock, blockEnd) ? this.#page : await this.#loadPage(firstBlock);
    return { start: page.startOf(firstBlock), end: page.startOf(blockEnd) };
  }

  /** Loads the whole table if it fits in a page. */
  async #loadPage(firstBlock: number): Promise<FrameTable> {
    const { record } = this.deps;
    const blocks = record.payloadBytes / frameEntryBytes;
    const from = Math.max(0, Math.min(firstBlock - 1, blocks - framePageBlocks));
    const to = Math.min(from + framePageBlocks, blocks);
    const entries = await record.read({ start: frameEntryBytes * from, end: frameEntryBytes * to });
    const page = new FrameTable(entries, from);
    this.#page = page;
    return page;
  }

  async close(): Promise<void> {
    await Promise.all([this.deps.record.close(), this.deps.closeFile()]);
  }
}

function splitAt(
  bytes: Uint8Array,
  firstBlock: number,
  blockEnd: number,
  startOf: (block: number) => number,
): Uint8Array[] {
  const origin = startOf(firstBlock);
  return Array.from({ length: blockEnd - firstBlock }, (_, index) =>
    bytes.subarray(startOf(firstBlock + index) - origin, startOf(firstBlock + index + 1) - origin),
  );
}
