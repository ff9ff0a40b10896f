import { expect, it } from 'vitest';
import { Reservations } from '../../../src/store/eviction/reservations.js';

it('lets small writes overtake a large one, but by no more than its size', () => {
  const reservations = new Reservations(100);
  const large = reservations.enqueue(50);
  const admitted: boolean[] = [];
  for (let freedBytes = 10; freedBytes <= 100; freedBytes += 10) {
    const small = reservations.enqueue(10);
    reservations.admit((bytes) => reservations.reservedBytes + bytes <= freedBytes);
    admitted.push(small.isAdmitted);
  }
  expect(admitted).toEqual([...Array(5).fill(true), ...Array(5).fill(false)]);
  expect(large.isAdmitted).toBe(true);
});
