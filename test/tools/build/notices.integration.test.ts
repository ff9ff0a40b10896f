import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { writeNotices } from '../../../tools/build/notices.js';
import { readSbom, sbomName } from '../../../tools/build/sbom.js';
import { projectRoot } from '../../support/runner/project-root.js';
import { testDirectory } from '../../support/servers/tiers.js';

const terms = 'Use it without warranty.\n';

async function bundleWith(file: string, text: string): Promise<string> {
  const directory = await testDirectory();
  const root = join(directory, 'node_modules/@a/b');
  await mkdir(root, { recursive: true });
  const files = { 'package.json': '{"name":"@a/b","version":"1.2.3","license":"MIT"}', 'index.js': '', [file]: text };
  for (const [name, content] of Object.entries(files)) await writeFile(join(root, name), content);
  writeNotices(directory, [join(root, 'index.js'), join(directory, 'own.js')]);
  return directory;
}

it.each([
  ['LICENSE', ''],
  ['README.md', '# b\n## license\n'],
  ['index.js', '// '],
])('lists a package with its license in %s, and refuses one that only names it', async (file, start) => {
  const directory = await bundleWith(file, start + terms);
  expect(await readFile(join(directory, 'LICENSES'), 'utf8')).toContain(terms);
  expect(readSbom(join(directory, sbomName))).toMatchObject([{ name: '@a/b', purl: 'pkg:npm/%40a/b@1.2.3' }]);
  await expect(bundleWith(file, `${start}MIT\n`)).rejects.toThrow('@a/b 1.2.3');
});

it.each([
  ['bundle', 'brace-expansion'],
  ['web', 'core-js'],
])('lists in dist/%s the package %s, which another one contains', async (folder, name) => {
  const directory = join(projectRoot, 'dist', folder);
  expect(readSbom(join(directory, sbomName))).toContainEqual(expect.objectContaining({ name }));
  expect(await readFile(join(directory, 'LICENSES'), 'utf8')).toContain(`Bundled: ${name} `);
});
