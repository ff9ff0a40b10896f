import { EventEmitter } from 'node:events';
import type { Piscina } from 'piscina';
import { expect, it } from 'vitest';
import { ignoreAbandonedResults } from '../../../src/client/local/worker-pool.js';

it('ignores abandoned results, but no other error', () => {
  const pool = new EventEmitter();
  ignoreAbandonedResults(pool as unknown as Piscina);
  pool.emit('error', new Error('Unexpected message from Worker: { taskId: 21 }'));
  expect(() => pool.emit('error', new Error('out of memory'))).toThrow('out of memory');
});
