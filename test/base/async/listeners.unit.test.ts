import { expect, it } from 'vitest';
import { Listeners } from '../../../src/base/async/listeners.js';

it('skips listeners that are added or removed during the event', () => {
  const listeners = new Listeners<[string]>();
  const calls: string[] = [];
  const removeFirst = listeners.add((event) => {
    calls.push(`first ${event}`);
    removeFirst();
    removeSecond();
    listeners.add((later) => calls.push(`third ${later}`));
  });
  const removeSecond = listeners.add((event) => calls.push(`second ${event}`));
  listeners.emit('a');
  listeners.emit('b');
  expect(calls).toEqual(['first a', 'third b']);
});
