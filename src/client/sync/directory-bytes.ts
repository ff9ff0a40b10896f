// Sums the sizes of the files that a sync would store, without reading them. The sync itself reports what it leaves out.

import { accessSync, constants, lstatSync } from 'node:fs';
import { yieldTurn } from '../../base/async/interruptible.js';
import { type WalkOptions, walk } from './walk.js';

const entriesPerTurn = 512;

export async function directoryBytes(
  directory: string,
  { isExcluded, signal }: Pick<WalkOptions, 'isExcluded'> & { readonly signal: AbortSignal },
): Promise<number> {
  let [bytes, count] = [0, 0];
  for (const { kind, path } of walk(directory, { isExcluded, onProblem() {}, onWarning() {} })) {
    if (kind === 'file') bytes += readableBytes(`${directory}/${path}`);
    if (++count % entriesPerTurn === 0) await yieldTurn(signal);
  }
  return bytes;
}

function readableBytes(path: string): number {
  try {
    accessSync(path, constants.R_OK);
    return lstatSync(path).size;
  } catch {
    return 0;
  }
}
