import { describe, expect, it } from 'vitest';
import { errorCode } from '../../../../src/base/errors.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { Contents, encodeLogObject, type LogItem } from '../../../../src/store/bucket/format/log-object.js';
import { packedBlobRecord } from '../../../../src/store/cas/rows/blob-records.js';

const bytes = Buffer.from('hello');
const { hash, size } = digestBlob(bytes);
const stored: LogItem = {
  entry: { kind: 'packed', hash, size, collectable: true },
  record: packedBlobRecord(hash, bytes, true),
};

describe('a log object', () => {
  it('lists its entries in its first record', () => {
    const items: LogItem[] = [
      stored,
      { entry: { kind: 'deleted', hash } },
      { entry: { kind: 'damaged', hash, object: 'log/a/7', offset: 4096 } },
      { entry: { kind: 'elsewhere', hash, collectable: undefined, damaged: true } },
    ];
    const object = encodeLogObject('log/a/1', { revision: 2 ** 40, replaces: ['log/b/1', 'log/b/2'] }, items);
    const contents = new Contents('log/a/1', object.contents);
    expect(contents.revision).toBe(2 ** 40);
    expect(contents.replaces).toEqual(['log/b/1', 'log/b/2']);
    const [first, ...others] = contents.entries();
    expect(first).toEqual({ ...stored.entry, offset: object.contents.length });
    expect(others).toEqual(items.slice(1).map(({ entry }) => entry));
  });

  it('is refused under another name, or if its first record is damaged', () => {
    const object = encodeLogObject('log/a/1', { revision: 1, replaces: [] }, [stored]);
    const codeOf = (name: string, contents: Uint8Array) => {
      try {
        new Contents(name, contents);
        return 'ok';
      } catch (error) {
        return errorCode(error);
      }
    };
    expect(codeOf('log/a/1', object.contents)).toBe('ok');
    expect(codeOf('log/a/2', object.contents)).toBe('corrupt');
    const codes = Array.from({ length: object.contents.length - 8 }, (_, at) => {
      const damaged = object.contents.slice();
      damaged[at]! ^= 1;
      return codeOf('log/a/1', damaged);
    });
    expect(codes.every((code) => code === 'corrupt')).toBe(true);
  });
});
