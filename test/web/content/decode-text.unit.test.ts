import { expect, it } from 'vitest';
import { decodeText, detectEncoding } from '../../../src/web/content/decode-text.js';

// Python's codecs have encoded these.
it.each([
  ['utf-8', 'Grüße, 世界', '4772c3bcc39f652c20e4b896e7958c'],
  ['utf-8-sig', 'Grüße', 'efbbbf4772c3bcc39f65'],
  ['utf-16', '你好', 'fffe604f7d59'],
  ['utf-16-be', 'name,town\r\n', '006e0061006d0065002c0074006f0077006e000d000a'],
  ['utf-16-le', 'name,Köln\r\n', '6e0061006d0065002c004b00f6006c006e000d000a00'],
  [
    'cp1252',
    'Le café et la crème brûlée de la maison.',
    '4c6520636166e9206574206c61206372e86d65206272fb6ce965206465206c61206d6169736f6e2e',
  ],
  ['cp1252', 'name;town\nMüller;Köln\n', '6e616d653b746f776e0a4dfc6c6c65723b4bf66c6e0a'],
  [
    'gbk',
    '这是一个中文的文本文件，我们用它来测试。',
    'd5e2cac7d2bbb8f6d6d0cec4b5c4cec4b1becec4bcfea3acced2c3c7d3c3cbfcc0b4b2e2cad4a1a3',
  ],
  ['gbk', '姓名,城市\n张三,北京\n', 'd0d5c3fb2cb3c7cad00ad5c5c8fd2cb1b1bea90a'],
  ['shift_jis', 'これは日本語のテキストです。', '82b182ea82cd93fa967b8cea82cc8365834c8358836782c582b78142'],
  [
    'cp1251',
    'Это простой текст на русском языке.',
    'ddf2ee20eff0eef1f2eee920f2e5eaf1f220ede020f0f3f1f1eaeeec20ffe7fbeae52e',
  ],
])('decodes %s: %j', async (_codec, text, hex) => {
  const bytes = Buffer.from(hex, 'hex');
  expect(decodeText(bytes, (await detectEncoding(bytes))!)).toBe(text);
});

it('takes UTF-8 that is cut inside a character for UTF-8', async () => {
  const bytes = Buffer.from('世界').subarray(0, 5);
  expect([await detectEncoding(bytes, true), decodeText(bytes, 'utf-8', true)]).toEqual(['utf-8', '世']);
});

it('recognizes binary data', async () => {
  expect(await detectEncoding(Buffer.from('89504e470d0a1a0a0000000d49484452', 'hex'))).toBeUndefined();
});
