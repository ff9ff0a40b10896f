import { readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { setup } from './bundle-command.js';
import { projectRoot } from './project-root.js';

function changeTimes(): Record<string, bigint> {
  const home = join(projectRoot, 'dist-test');
  const filesIn = (folder: string) => readdirSync(join(home, folder)).map((name) => join(folder, name));
  const files = ['cairn', 'package.json', ...filesIn('bin'), ...filesIn('dist/bundle')];
  return Object.fromEntries(files.map((file) => [file, statSync(join(home, file), { bigint: true }).ctimeNs]));
}

it('touches no file of an installation that is up to date', async () => {
  const before = changeTimes();
  expect(before).toHaveProperty(['bin/cairn']);
  await setup();
  expect(changeTimes()).toEqual(before);
});
