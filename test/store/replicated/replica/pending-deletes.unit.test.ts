import { expect, it, onTestFinished, vi } from 'vitest';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { PendingDeletes } from '../../../../src/store/replicated/replica/pending-deletes.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

it('lets many lookups wait for one transaction without a listener warning', async () => {
  const warn = vi.spyOn(process, 'emitWarning');
  onTestFinished(() => warn.mockRestore());
  const clock = new ManualClock();
  const pendingDeletes = new PendingDeletes({ clock, onLost: async () => {} });
  const { hash } = digestBlob(new Uint8Array(1));
  pendingDeletes.begin('delete', 'unneeded');
  pendingDeletes.prepare('delete', [hash]);

  const calls = Array.from({ length: 50 }, () => pendingDeletes.decided([hash]));
  expect(clock.waiting).toBeGreaterThan(calls.length);
  pendingDeletes.end('delete');
  await Promise.all(calls);
  expect(clock.waiting).toBe(0);
  expect(warn).not.toHaveBeenCalled();
});
