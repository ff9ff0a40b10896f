// Sums the sizes of the files that a sync would store, without reading them. The sync itself reports what it leaves out.

import { accessSync, constants, lstatSync } from 'node:fs';
import { yieldTurn } from '../../base/async/interruptible.js';
import { type WalkOptions, walk } from './walk.js';

const entriesPerTurn = 512;

export async function directoryBytes(
  directory: string,
  {
    isExcluded,
    followsLinks,
    signal,
  }: Pick<WalkOptions, 'isExcluded' | 'followsLinks'> & { readonly signal: AbortSignal },
): Promise<number> {
  let [bytes, count] = [0, 0];
  for (const entry of walk(directory, { isExcluded, followsLinks, onProblem() {}, onWarning() {} })) {
    if (entry.kind === 'file') bytes += readableBytes(entry.realPath ?? `${directory}/${entry.path}`);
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
