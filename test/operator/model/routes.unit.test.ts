import { expect, it } from 'vitest';
import { routeWriters } from '../../support/access/name-writers.js';
import { fileRoutes } from './calls.js';
import { kinds } from './workload.js';

const leftOut = [
  // They convert between a folder and a tree, and the model's trees have other paths than its folders.
  'POST /api/v1/folders/open',
  'POST /api/v1/folders/snapshot',
  // A lock has no content.
  'POST /lfs/{repository...}/locks',
];

it('the model writes by every route that the access matrix knows', () => {
  const used = [...kinds.flatMap(({ writes }) => Object.keys(writes)), ...Object.values(fileRoutes)];
  const labels = new Set(used.flatMap((name) => name.split(', ')));
  expect(routeWriters.map(({ label }) => label).filter((label) => !labels.has(label))).toEqual(leftOut);
});
