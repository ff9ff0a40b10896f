import { beforeEach, describe, expect, it } from 'vitest';
import { HeaderBlock } from '../../../src/lib/http2/header-block.js';
import { HeaderDecoder } from '../../../src/lib/http2/header-decoder.js';
import { headerBlockBytesMax } from '../../../src/lib/http2/header-frames.js';
import { errorCodes } from '../../../src/lib/http2/protocol.js';

let decoder: HeaderDecoder;
beforeEach(() => {
  decoder = new HeaderDecoder();
});

const decode = (hex: string) =>
  decoder.decode(Buffer.from(hex.replaceAll(' ', ''), 'hex'))?.map(({ name, value }) => `${name}: ${value}`);

const location = 'location: https://www.example.com';
const firstDate = 'date: Mon, 21 Oct 2013 20:13:21 GMT';

describe('HeaderDecoder', () => {
  it('reads the requests of RFC 7541, appendix C.3 and C.4', () => {
    const wanted = [
      [':method: GET', ':scheme: http', ':path: /', ':authority: www.example.com'],
      [':method: GET', ':scheme: http', ':path: /', ':authority: www.example.com', 'cache-control: no-cache'],
      [
        ':method: GET',
        ':scheme: https',
        ':path: /index.html',
        ':authority: www.example.com',
        'custom-key: custom-value',
      ],
    ];
    const plain = [
      '8286 8441 0f77 7777 2e65 7861 6d70 6c65 2e63 6f6d',
      '8286 84be 5808 6e6f 2d63 6163 6865',
      '8287 85bf 400a 6375 7374 6f6d 2d6b 6579 0c63 7573 746f 6d2d 7661 6c75 65',
    ];
    const huffman = [
      '8286 8441 8cf1 e3c2 e5f2 3a6b a0ab 90f4 ff',
      '8286 84be 5886 a8eb 1064 9cbf',
      '8287 85bf 4088 25a8 49e9 5ba9 7d7f 8925 a849 e95b b8e8 b4bf',
    ];
    expect(plain.map(decode)).toEqual(wanted);
    decoder = new HeaderDecoder();
    expect(huffman.map(decode)).toEqual(wanted);
  });

  it('evicts old entries when the table is full, as in appendix C.6', () => {
    // The examples use a table of 256 bytes, which the first block has to set here.
    expect(
      decode(
        '3fe101 4882 6402 5885 aec3 771a 4b61 96d0 7abe 9410 54d4 44a8 2005 9504 0b81 66e0 82a6 2d1b ff6e 919d 29ad 1718 63c7 8f0b 97c8 e9ae 82ae 43d3',
      ),
    ).toEqual([':status: 302', 'cache-control: private', firstDate, location]);
    expect(decode('4883 640e ffc1 c0bf')).toEqual([':status: 307', 'cache-control: private', firstDate, location]);
    expect(
      decode(
        '88c1 6196 d07a be94 1054 d444 a820 0595 040b 8166 e084 a62d 1bff c05a 839b d9ab 77ad 94e7 821d d7f2 e6c7 b335 dfdf cd5b 3960 d5af 2708 7f36 72c1 ab27 0fb5 291f 9587 3160 65c0 03ed 4ee5 b106 3d50 07',
      ),
    ).toEqual([
      ':status: 200',
      'cache-control: private',
      'date: Mon, 21 Oct 2013 20:13:22 GMT',
      location,
      'content-encoding: gzip',
      'set-cookie: foo=ASDJKHQKBZXOQWEOPIUAXQWEOIU; max-age=3600; version=1',
    ]);
    // Three headers are left, of which the oldest is the date.
    expect(decode('c0')).toEqual(['date: Mon, 21 Oct 2013 20:13:22 GMT']);
    expect(() => decode('c1')).toThrow();
  });

  it.each([
    ['a header that was never sent', 'be'],
    ['the header with number 0', '80'],
    ['a number without end', 'ffffffffffff7f'],
    ['a text that is cut off', '400a6375'],
    ['a head without a text', '40'],
    ['a table larger than was agreed', '3fe21f'],
    ['a table that changes in the middle', '8220'],
  ])('refuses %s', (_, hex) => {
    expect(() => decode(hex)).toThrow(expect.objectContaining({ code: errorCodes.compressionError }));
  });

  it('does not expand an HPACK bomb, and keeps its table in sync', () => {
    const long = 'x'.repeat(4000);
    const first = Buffer.concat([Buffer.from([0x40, 1, 0x61, 0x7f, 0xa1, 0x1e]), Buffer.from(long)]);
    expect(decoder.decode(first)).toHaveLength(1);
    expect(decoder.decode(Buffer.alloc(headerBlockBytesMax, 0xbe))).toBeUndefined();
    expect(decode('be')).toEqual([`a: ${long}`]);
  });

  it('decodes the output of HeaderBlock', () => {
    const fields = {
      ':status': 404,
      'content-length': 300,
      'x-long': 'ä'.repeat(1000),
      'set-cookie': ['a', 'b'],
      '': '',
    };
    expect(decode(Buffer.from(new HeaderBlock(fields).bytes).toString('hex'))).toEqual([
      ':status: 404',
      'content-length: 300',
      `x-long: ${'ä'.repeat(1000)}`,
      'set-cookie: a',
      'set-cookie: b',
      ': ',
    ]);
  });
});
