// Runs `readFiles` in a worker thread.

import { move, transferableSymbol, valueSymbol } from 'piscina';
import { readFiles } from './read-files.js';
import type { ReadResult, ReadTask } from './read-result.js';

export async function readAndMove(task: ReadTask): Promise<ReadResult> {
  const result = await readFiles(task);
  // The envelope is transferred, not copied.
  const message = { [transferableSymbol]: result.envelope.buffer, [valueSymbol]: result };
  return move(message as Parameters<typeof move>[0]) as unknown as ReadResult;
}
