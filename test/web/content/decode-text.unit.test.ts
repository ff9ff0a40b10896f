import { expect, it } from 'vitest';
import { decodeText, detectEncoding } from '../../../src/web/content/decode-text.js';

// Python's codecs have encoded these.
it.each([
  ['utf-8', 'Grüße, 世界', '4772c3bcc39f652c20e4b896e7958c'],
  ['utf-8-sig', 'Grüße', 'efbbbf4772c3bcc39f65'],
  ['utf-16', '你好', 'fffe604f7d59'],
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
])('decodes %s: %j', (codec, text, hex) => {
  const bytes = Buffer.from(hex, 'hex');
  expect(decodeText(bytes, detectEncoding(bytes, codec === 'gbk' ? 'zh' : 'en')!)).toBe(text);
});

it('takes UTF-8 that is cut inside a character for UTF-8', () => {
  const bytes = Buffer.from('世界').subarray(0, 5);
  expect([detectEncoding(bytes, 'en', true), decodeText(bytes, 'utf-8', true)]).toEqual(['utf-8', '世']);
});

it('recognizes binary data', () => {
  expect(detectEncoding(Buffer.from('89504e470d0a1a0a0000000d49484452', 'hex'), 'en')).toBeUndefined();
});
