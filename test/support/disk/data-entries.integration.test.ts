import { expect, it } from 'vitest';
import { projectFiles, readProjectFile } from '../runner/source-tree.js';
import { listedEntries } from './data-entries.js';

// released.system.test.ts checks the other direction, on real directories.
it('the manual lists no entry of the data directory that the code does not name', () => {
  const sources = projectFiles()
    .filter((path) => path.startsWith('src/'))
    .map(readProjectFile);
  const names = listedEntries.map((path) => path.replace('log/.', ''));
  expect(names).toContain('table.clean');
  expect(names.filter((name) => !sources.some((text) => text.includes(`'${name}'`)))).toEqual([]);
});
