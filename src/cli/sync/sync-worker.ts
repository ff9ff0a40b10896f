// Runs `readFiles` in a worker thread.

import { move, transferableSymbol, valueSymbol } from 'piscina';
import { readFiles } from './read-files.js';
import type { ReadAnswer, ReadTask } from './read-result.js';

export async function readAndMove(task: ReadTask): Promise<ReadAnswer> {
  const answer = await readFiles(task);
  // The envelope is transferred, not copied.
  const message = { [transferableSymbol]: answer.envelope.buffer, [valueSymbol]: answer };
  return move(message as Parameters<typeof move>[0]) as unknown as ReadAnswer;
}
