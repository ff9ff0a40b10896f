import { describe, expect, it } from 'vitest';
import { NameLocks } from '../../../src/base/async/name-locks.js';

describe('NameLocks', () => {
  it('serializes tasks with the same name, even after a failure, and runs other names concurrently', async () => {
    const locks = new NameLocks();
    const log: string[] = [];
    let resume = () => {};
    const resumed = new Promise<void>((resolve) => {
      resume = resolve;
    });
    const first = locks.hold('a', async () => {
      await resumed;
      log.push('a1');
      throw new Error('a1');
    });
    const second = locks.hold('a', async () => log.push('a2'));
    await locks.hold('b', async () => log.push('b'));
    resume();
    await expect(first).rejects.toThrow('a1');
    await second;
    expect(log).toEqual(['b', 'a1', 'a2']);
  });
});
