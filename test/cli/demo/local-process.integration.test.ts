import { expect, it } from 'vitest';
import { localProcess } from '../../../src/cli/demo/local-process.js';

const neverServing = async () => false;

it('says why a process has ended that should serve', async () => {
  const program = "process.stderr.write('x'.repeat(100_000) + ' the port is taken\\n', () => process.exit(3))";
  const command = [process.execPath, '-e', program];
  const starting = localProcess({ url: '', command, isServing: neverServing }).start();
  await expect(starting).rejects.toThrow(/has ended with 3: .* the port is taken/);
});

it('does not wait for a program that is not there', async () => {
  const starting = localProcess({ url: '', command: ['/no/such/program'], isServing: neverServing }).start();
  await expect(starting).rejects.toThrow('/no/such/program cannot be started');
});
