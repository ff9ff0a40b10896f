import { describe, expect, it } from 'vitest';
import { TaskGroup } from '../../../src/base/async/task-group.js';

describe('TaskGroup', () => {
  it('limits concurrency, and drains', async () => {
    const slots = new TaskGroup(3);
    let running = 0;
    let most = 0;
    let done = 0;
    for (let i = 0; i < 20; i++) {
      await slots.start(async () => {
        most = Math.max(most, ++running);
        await new Promise((resolve) => setImmediate(resolve));
        running--;
        done++;
      });
    }
    await slots.drain();
    expect({ most, done }).toEqual({ most: 3, done: 20 });
  });

  it('starts no task after a failure, and reports it to every caller', async () => {
    const slots = new TaskGroup(1);
    const first = Promise.withResolvers<void>();
    await slots.start(() => first.promise);
    let started = false;
    const waiting = slots.start(async () => {
      started = true;
    });
    first.reject(new Error('broken'));
    await expect(waiting).rejects.toThrow('broken');
    await expect(slots.start(async () => {})).rejects.toThrow('broken');
    await expect(slots.drain()).rejects.toThrow('broken');
    expect(started).toBe(false);
  });

  it('drains only when all tasks have ended, also after a failure', async () => {
    const slots = new TaskGroup(2);
    const [bad, slow] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
    await slots.start(() => bad.promise);
    await slots.start(() => slow.promise);
    bad.reject(new Error('broken'));
    let drained = false;
    const draining = slots.drain().catch(() => {
      drained = true;
    });
    await new Promise((resolve) => setImmediate(resolve));
    expect(drained).toBe(false);
    slow.resolve();
    await draining;
    expect(drained).toBe(true);
  });
});
