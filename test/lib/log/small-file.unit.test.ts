import { describe, expect, it } from 'vitest';
import { checkedLines, checksumCodec } from '../../../src/lib/log/small-file.js';

// cbf43926 is the check value of CRC-32, for the text 123456789.
describe.each([
  { codec: checkedLines, stored: '123456789crc cbf43926\n' },
  { codec: checksumCodec({ separator: '\n', end: '' }), stored: '123456789\ncbf43926' },
  { codec: checksumCodec({ start: '[', separator: ',"', end: '"]' }), stored: '[123456789,"cbf43926"]' },
])('the layout $stored', ({ codec, stored }) => {
  it('encodes and decodes', () => {
    expect(codec.encode('123456789')).toBe(stored);
    for (const text of ['', 'größe\n']) expect(codec.decode(Buffer.from(codec.encode(text)))).toBe(text);
  });

  it('detects any changed, missing or added byte', () => {
    for (let at = 0; at < stored.length; at++) {
      const bytes = Buffer.from(stored);
      expect(codec.decode(bytes.subarray(0, at))).toBeUndefined();
      bytes[at]! ^= 1;
      expect(codec.decode(bytes)).toBeUndefined();
    }
    expect(codec.decode(Buffer.from(`${stored}\n`))).toBeUndefined();
  });
});
