import { expect, it } from 'vitest';
import { Closers } from '../../../src/base/async/closers.js';

it('closes in reverse order, each once, and continues after a failure', async () => {
  const closers = new Closers();
  const closed: string[] = [];
  const failure = new Error('cannot be closed');
  closers.add(() => void closed.push('first'));
  closers.add(async () => {
    throw failure;
  });
  closers.add(async () => void closed.push('last'));
  await expect(closers.close()).rejects.toBe(failure);
  expect(closed).toEqual(['last', 'first']);
  await closers.close();
  expect(closed).toHaveLength(2);
});
