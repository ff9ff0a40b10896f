import { expect, it } from 'vitest';
import { allLimits } from '../support/all-limits.js';
import { projectFiles, readProjectFile } from '../support/source-tree.js';

it('defines each limit once, since a later group would silently replace it', () => {
  const groups = projectFiles().filter((path) => path.startsWith('src/base/limits/'));
  const names = groups.flatMap((path) => readProjectFile(path).match(/(?<=^ {2})\w+(?=[:,])/gm) ?? []);
  expect(names.sort()).toEqual(Object.keys(allLimits()).sort());
});
