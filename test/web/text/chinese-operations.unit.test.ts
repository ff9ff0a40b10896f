import { expect, it } from 'vitest';
import { chineseOperations } from '../../../src/web/text/chinese-operations.js';

it.each([
  [{ kind: 'file', name: 'a "$1".txt', version: '2' }, '文件 "a \\"$1\\".txt" 的第 2 版'],
  [{ kind: 'tree', name: 'code', version: '3', item: 'src/a' }, '目录树 "code@3" 中的 "src/a"'],
  [{ kind: 'upload', name: 'film', item: 'u_12ab' }, '"film" 的上传 u_12ab'],
  [{ kind: 'of_a_later_release' }, 'English'],
  [undefined, 'English'],
])('describes the root %j', (root, want) => expect(chineseOperations.blobs.referencedBy('English', root)).toBe(want));
