import { expect, it } from 'vitest';
import { SingleFlight } from '../../../src/base/async/single-flight.js';

it('shares a run by key, and does not keep its failure', async () => {
  const flight = new SingleFlight<number>();
  const failure = new Error('failed');
  const runs = [
    flight.run('a', () => Promise.reject(failure)),
    flight.run('a', async () => 1),
    flight.run('b', async () => 2),
  ];
  expect(await Promise.all(runs.map((run) => run.catch((error: unknown) => error)))).toEqual([failure, failure, 2]);
  expect(await flight.run('a', async () => 3)).toBe(3);
});

it('keeps sharing a new run when a forgotten one ends', async () => {
  const flight = new SingleFlight<number>();
  const result = Promise.withResolvers<number>();
  const forgotten = flight.run('a', async () => 1);
  flight.forgetAll();
  const current = flight.run('a', () => result.promise);
  await forgotten;
  const later = flight.run('a', async () => 3);
  result.resolve(2);
  expect(await Promise.all([forgotten, current, later])).toEqual([1, 2, 2]);
});

it('has a run in flight until its callers resume', async () => {
  const flight = new SingleFlight<number>();
  const running = flight.run('a', async () => 1);
  expect(flight.inFlight('a')).toBe(running);
  expect(flight.inFlight('b')).toBeUndefined();
  await running;
  expect(flight.inFlight('a')).toBeUndefined();
});
