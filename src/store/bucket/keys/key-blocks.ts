// The local database behind `KeyIndex` (docs/reference/formats.md). It has those blocks of log objects that contain key
// records, with all other bytes zeroed. A record keeps its checksums, which cover its object's name and its offset, so a
// damaged or outdated block can only cause a miss.

import { storeLimits } from '../../../base/limits/store.js';
import type { ByteRange } from '../../../base/range.js';
import { LevelDb } from '../../../lib/leveldb/level-db.js';
import { checksumCodec } from '../../../lib/log/small-file.js';
import type { RowDb } from '../../../meta/row-db.js';
import { LevelIndex } from '../../cas/rows/level-index.js';
import { recordExtent } from '../blob-reader.js';
import { recordIn } from '../format/record-in.js';
import type { Placed } from '../log/object-rows.js';

export const keyBlockBytes = 2048;
const stateKey = Uint8Array.of(0);
const codec = checksumCodec({ separator: '\n', end: '' });

/** Opens or destroys the database at one location. */
export interface KeyBlocksHome {
  open(): Promise<Omit<RowDb, 'snapshot'>>;
  /** The database must be closed. Succeeds if there is none. */
  destroy(): Promise<void>;
}

/** Stored as JSON. The lists have object numbers of the checkpoint with this revision. */
export interface KeyIndexState {
  readonly revision: number;
  readonly held: readonly number[];
  readonly pending: readonly number[];
}

/** Bytes of key records, and their offset in their object. */
export interface KeyBytes {
  readonly start: number;
  readonly bytes: Uint8Array;
}

export class KeyBlocks {
  constructor(private readonly db: Omit<RowDb, 'snapshot'>) {}

  /** The value of each record, in order; undefined unless it is here and intact. */
  async read(records: readonly Placed[]): Promise<(Uint8Array | undefined)[]> {
    const keys = records.map((each) => blocksOf(recordExtent(each)).map((at) => blockKey(each.object.number, at)));
    const found = await this.db.getMany(keys.flat());
    return records.map(({ object, row: { offset } }, i) => {
      const blocks = found.splice(0, keys[i]!.length);
      if (!blocks.every((block) => block !== undefined)) return undefined;
      const bytes = blocks.length === 1 ? blocks[0]! : Buffer.concat(blocks);
      const at = offset % keyBlockBytes;
      const record = recordIn(bytes, at, object.name, offset - at);
      // Copied, so that the value does not pin its blocks.
      return record && new Uint8Array(record.payload);
    });
  }

  /** Replaces whole blocks, so the pieces must include all key records of each block that they touch. */
  write(number: number, pieces: readonly KeyBytes[]): Promise<void> {
    const blocks = new Map<number, Uint8Array>();
    for (const { start, bytes } of pieces) {
      for (const at of blocksOf({ start, end: start + bytes.length })) {
        const block = blocks.get(at) ?? new Uint8Array(keyBlockBytes);
        block.set(bytes.subarray(Math.max(0, at - start), at + keyBlockBytes - start), Math.max(0, start - at));
        blocks.set(at, block);
      }
    }
    return this.db.write(Array.from(blocks, ([at, value]) => ({ key: blockKey(number, at), value })));
  }

  async remove(number: number): Promise<void> {
    const cursor = this.db.cursor({ gte: blockKey(number, 0), lt: blockKey(number + 1, 0) }, { keysOnly: true });
    try {
      for (;;) {
        const rows = await cursor.next(storeLimits.indexStepRowsMax);
        if (rows.length === 0) return;
        await this.db.write(rows.map(([key]) => ({ key, value: undefined })));
      }
    } finally {
      await cursor.close();
    }
  }

  async readState(): Promise<KeyIndexState | undefined> {
    const [bytes] = await this.db.getMany([stateKey]);
    const text = bytes && codec.decode(Buffer.from(bytes));
    return text === undefined ? undefined : (JSON.parse(text) as KeyIndexState);
  }

  writeState(state: KeyIndexState): Promise<void> {
    return this.db.write([{ key: stateKey, value: Buffer.from(codec.encode(JSON.stringify(state))) }]);
  }

  close(): Promise<void> {
    return this.db.close();
  }
}

export function levelKeyBlocksHome(directory: string): KeyBlocksHome {
  return {
    async open() {
      const db = await LevelDb.open(directory, 'the key index');
      return {
        getMany: (keys) => db.getMany(keys),
        cursor: (bounds, options) => db.cursor({ ...bounds, values: !options?.keysOnly }),
        write: (changes) =>
          db.write((set) => {
            for (const { key, value } of changes) set(key, value);
          }),
        close: () => db.close(),
      };
    },
    destroy: () => LevelIndex.destroy(directory),
  };
}

/** The offsets of the blocks that the range touches. */
function blocksOf({ start, end }: ByteRange): number[] {
  const offsets: number[] = [];
  for (let at = start - (start % keyBlockBytes); at < end; at += keyBlockBytes) offsets.push(at);
  return offsets;
}

function blockKey(number: number, offset: number): Uint8Array {
  const key = Buffer.allocUnsafe(8);
  key.writeUInt32BE(number, 0);
  key.writeUInt32BE(offset, 4);
  return key;
}
