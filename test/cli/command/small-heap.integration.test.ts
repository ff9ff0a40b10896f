import { spawnSync } from 'node:child_process';
import { expect, it } from 'vitest';
import { mib } from '../../../src/base/units.js';

const compiled = new URL('../../../dist/cli/command/small-heap.js', import.meta.url);

/** The size of the young generation after many objects have survived it. */
function youngBytes(isKeptSmall: boolean): number {
  const script = `import('${compiled}').then(({ keepHeapSmall }) => {
    if (${isKeptSmall}) keepHeapSmall({ after: (_, callback) => callback() });
    const recent = [];
    for (let i = 0; i < 3e6; i++) recent[i % 2e5] = { i };
    console.log(v8.getHeapSpaceStatistics().find(({ space_name }) => space_name === 'new_space').space_size);
  })`;
  // Depending on its timing, V8 would allocate these objects in the old generation.
  const args = ['--no-allocation-site-pretenuring', '--eval', script];
  const { stdout, stderr } = spawnSync(process.execPath, args, { encoding: 'utf8' });
  // V8 reports a flag that it does not know.
  expect(stderr).toBe('');
  return Number(stdout);
}

it("stops the growth of this V8's young generation", () => {
  expect(youngBytes(false)).toBeGreaterThan(16 * mib);
  expect(youngBytes(true)).toBeLessThanOrEqual(16 * mib);
});
