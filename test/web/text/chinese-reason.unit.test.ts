import { expect, it } from 'vitest';
import { chineseReason, translations } from '../../../src/web/text/chinese-reason.js';
import { projectFiles, readProjectFile } from '../../support/source-tree.js';

it.each([
  ['version 2 of the file "a \\"$1\\".txt"', '文件 "a \\"$1\\".txt" 的第 2 版'],
  ['"src/a" of the tree "code@3"', '目录树 "code@3" 中的 "src/a"'],
  ['the pin "the tree \\"x\\""', '固定项 "the tree \\"x\\""'],
  ['the upload u_12ab of "film"', '"film" 的上传 u_12ab'],
  ['something of a later release', 'something of a later release'],
])('translates %s', (english, chinese) => expect(chineseReason(english)).toBe(chinese));

// The server builds these descriptions from string literals in src/names. Rewording one must not silently disable its
// translation, so the text between a pattern's groups must be the whole text between a literal's placeholders.
const source = projectFiles()
  .filter((path) => path.startsWith('src/names/'))
  .map(readProjectFile)
  .join('\n');

it.each(translations.map(([english]) => english))('finds the text of /%s/ in the server', (english) => {
  const fragments = english.split(/\(\\[dw]\+\)|\(".*?\*"\)/).filter((fragment) => fragment !== '');
  expect(fragments.filter((fragment) => !new RegExp(`[\`'}]${fragment}(\\$\\{|[\`'])`).test(source))).toEqual([]);
});
