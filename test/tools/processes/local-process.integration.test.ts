import { expect, it } from 'vitest';
import { localProcess } from '../../../tools/processes/local-process.js';

const neverServing = async () => false;

it('reports why a process exited during startup', async () => {
  const program = "process.stderr.write('x'.repeat(100_000) + ' the port is taken\\n', () => process.exit(3))";
  const command = [process.execPath, '-e', program];
  const starting = localProcess({ url: '', command, isServing: neverServing }).start();
  await expect(starting).rejects.toThrow(/exited with 3: .* the port is taken/);
});

it('fails immediately for a missing program', async () => {
  const starting = localProcess({ url: '', command: ['/no/such/program'], isServing: neverServing }).start();
  await expect(starting).rejects.toThrow('/no/such/program cannot be started');
});
