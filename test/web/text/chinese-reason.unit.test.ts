import { expect, it } from 'vitest';
import { chineseReason } from '../../../src/web/text/chinese-reason.js';

it.each([
  ['version 2 of the file "a \\"$1\\".txt"', '文件 "a \\"$1\\".txt" 的第 2 版'],
  ['"src/a" of the tree "code@3"', '目录树 "code@3" 中的 "src/a"'],
  ['the pin "the tree \\"x\\""', '固定项 "the tree \\"x\\""'],
  ['the upload u_12ab of "film"', '"film" 的上传 u_12ab'],
  ['something of a later release', 'something of a later release'],
])('translates %s', (english, chinese) => expect(chineseReason(english)).toBe(chinese));
