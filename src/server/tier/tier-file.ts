// The file `upstream.json` of a tier: what the tier needs to start, and to admit callers, while its upstream is away.
// It has no secrets. A tier whose file is missing or damaged needs its upstream to start.

import { readFile } from 'node:fs/promises';
import { join } from 'node:path';
import { crc32Text } from '../../base/node/crc32.js';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { replaceFile } from '../../lib/log/replace-file.js';
import type { Contact } from '../../tier/upstream.js';
import type { SavedCaller } from './upstream-callers.js';

export interface TierState {
  readonly id: string;
  readonly urls: readonly string[];
  readonly contact: Contact;
  /** Why the upstream has been unusable since that contact, if it has. */
  readonly refusal: string | undefined;
  readonly callers: readonly SavedCaller[];
}

const pathIn = (directory: string) => join(directory, 'upstream.json');
const checksumOf = (state: TierState) => crc32Text(Buffer.from(JSON.stringify(state)));

export async function readTierFile(directory: string): Promise<TierState | undefined> {
  try {
    const { state, crc } = JSON.parse(await readFile(pathIn(directory), 'utf8')) as { state: TierState; crc: string };
    return crc === checksumOf(state) ? state : undefined;
  } catch {
    return undefined;
  }
}

/** Returns a function that saves the current state. Calls that overlap a write share the next one. It never rejects. */
export function tierFileWriter(
  directory: string,
  current: () => TierState,
  onFailed: (error: unknown) => void,
): () => Promise<void> {
  let last = Promise.resolve();
  let isQueued = false;
  const write = () => {
    isQueued = false;
    const state = current();
    const text = `${JSON.stringify({ state, crc: checksumOf(state) })}\n`;
    return replaceFile(nodeFileSystem, pathIn(directory), Buffer.from(text)).catch(onFailed);
  };
  return () => {
    if (!isQueued) last = last.then(write);
    isQueued = true;
    return last;
  };
}
