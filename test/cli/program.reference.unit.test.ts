// Fails when a generated page of docs/reference/ is stale. `npm run docs` rewrites the pages.

import { expect, it } from 'vitest';
import { commandsPage, errorsPage, metricsPage } from './reference-pages.js';

it.each([
  { name: 'commands', generate: commandsPage },
  { name: 'metrics', generate: metricsPage },
  { name: 'errors', generate: errorsPage },
])('the reference page $name matches the code', async ({ name, generate }) => {
  await expect(await generate()).toMatchFileSnapshot(`../../docs/reference/${name}.md`, 'run `npm run docs`');
});
