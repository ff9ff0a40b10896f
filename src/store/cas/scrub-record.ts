// The scrubber's progress, stored as the file `scrub` in the data directory (docs/reference/formats.md). It has one
// timestamp for each of 256 hash ranges, chosen by the first byte of the hash. Every blob of a range was intact at that
// time or later, since a blob stored after the check was hashed on arrival.

import { join } from 'node:path';
import { type BlobHash, hashHex, parseHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import { replaceFile } from '../../lib/log/replace-file.js';
import { checksumCodec } from '../../lib/log/small-file.js';

/** Largest scrub checkpoint file. */
const scrubFileBytesMax = 16 * 1024;

export const scrubRangeCount = 256;

export interface RangeInProgress {
  readonly range: number;
  /** When the check began, in Unix milliseconds. */
  readonly began: number;
  /** The last blob checked, if any. */
  readonly after: BlobHash | undefined;
  /** Blobs that could not be read so far. */
  readonly unreadable: number;
}

export interface ScrubRecord {
  /** When each range's last complete check began, in Unix milliseconds; 0 if there was none. */
  readonly checkedAt: readonly number[];
  /** The number of unreadable blobs that check found in each range. */
  readonly unreadable: readonly number[];
  readonly inProgress: RangeInProgress | undefined;
}

const nothing = Array.from({ length: scrubRangeCount }, () => 0);
export const emptyScrubRecord: ScrubRecord = { checkedAt: nothing, unreadable: nothing, inProgress: undefined };

/** The last hash before this range; undefined for the first range. */
export function hashBeforeRange(range: number): BlobHash | undefined {
  return range === 0 ? undefined : parseHash((range - 1).toString(16).padStart(2, '0').padEnd(64, 'f'));
}

export interface ScrubRecordStorage {
  /** Undefined if there is no record. Throws `corrupt` if it is damaged. */
  read(): Promise<ScrubRecord | undefined>;
  write(record: ScrubRecord): Promise<void>;
}

export function scrubFile(fs: FileSystem, directory: string): ScrubRecordStorage {
  const path = join(directory, 'scrub');
  return {
    async read() {
      const file = await fs.open(path, 'read');
      if (file === undefined) return undefined;
      try {
        const bytes = Buffer.alloc(scrubFileBytesMax);
        return decode(bytes.subarray(0, await file.read(bytes, 0)), path);
      } finally {
        await file.close();
      }
    },
    write: (record) => replaceFile(fs, path, Buffer.from(encode(record))),
  };
}

const codec = checksumCodec({ separator: '\n', end: '\n' });

/** The stored property names are frozen: `lookedAt` is `checkedAt`, `underWay` is `inProgress`, and `part` is `range`. */
function encode({ checkedAt, unreadable, inProgress: at }: ScrubRecord): string {
  const after = at?.after && hashHex(at.after);
  const underWay = at && { part: at.range, began: at.began, after, unreadable: at.unreadable };
  return codec.encode(JSON.stringify({ version: 1, lookedAt: checkedAt, unreadable, underWay }));
}

function decode(bytes: Buffer, path: string): ScrubRecord {
  const line = codec.decode(bytes);
  if (line === undefined) throw new CairnError('corrupt', `${path} is damaged`);
  const { version, lookedAt: checkedAt, unreadable, underWay: at } = JSON.parse(line);
  if (version !== 1) throw new CairnError('corrupt', `${path} has the unknown version ${version}`);
  const after = at?.after && parseHash(at.after);
  const inProgress = at && { range: at.part, began: at.began, after, unreadable: at.unreadable };
  return { checkedAt, unreadable, inProgress };
}
