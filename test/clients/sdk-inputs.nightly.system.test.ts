// Language-specific behaviour that the shared cases cannot express: input types, and fork.

import { join } from 'node:path';
import { expect, it } from 'vitest';
import { projectRoot } from '../support/runner/project-root.js';
import { describeWith } from '../support/runner/shared.js';
import { serve } from '../support/servers/served.js';
import { MemoryStore } from '../support/stores/memory-store.js';
import { clientsDirectory, installed, pythonCommand, pythonProgram, run } from './toolchains.js';

describeWith('Python', pythonCommand, installed(pythonCommand), () => {
  it('converts or refuses input, and works after a fork', async () => {
    const { url, server } = await serve(new MemoryStore());
    try {
      const { stdout } = await run(await pythonProgram(), [join(clientsDirectory, 'python/inputs.py'), url]);
      expect(stdout.trim().split('\n')).toHaveLength(7);
    } finally {
      await server.close();
    }
  });
});

describeWith('Go', 'go', installed('go'), () => {
  it('passes the tests of its package', async () => {
    const { stdout } = await run('go', ['test', '-C', join(projectRoot, 'sdk/go'), '-v', './...']);
    expect(stdout).toContain('PASS: TestWrongInputIsRefusedByName');
  });
});
