import { describe, expect, it } from 'vitest';
import { NameLocks } from '../../../src/base/async/name-locks.js';

describe('locks of names', () => {
  it('are held one after the other under one name, whatever becomes of the work, and at once under others', async () => {
    const locks = new NameLocks();
    const log: string[] = [];
    let goOn = () => {};
    const told = new Promise<void>((resolve) => {
      goOn = resolve;
    });
    const first = locks.hold('a', async () => {
      await told;
      log.push('a1');
      throw new Error('a1');
    });
    const second = locks.hold('a', async () => log.push('a2'));
    await locks.hold('b', async () => log.push('b'));
    goOn();
    await expect(first).rejects.toThrow('a1');
    await second;
    expect(log).toEqual(['b', 'a1', 'a2']);
  });
});
