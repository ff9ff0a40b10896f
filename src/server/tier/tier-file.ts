// The file `upstream.json` of a tier: what the tier needs to start, and to admit callers, while its upstream is away.
// It has no secrets. A tier whose file is missing or damaged needs its upstream to start.

import { join } from 'node:path';
import { nodeFileSystem } from '../../lib/log/node-file-system.js';
import { replaceFile } from '../../lib/log/replace-file.js';
import { checksumCodec, readSmallFile } from '../../lib/log/small-file.js';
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
const codec = checksumCodec({ start: '{"state":', separator: ',"crc":"', end: '"}\n' });

export async function readTierFile(directory: string): Promise<TierState | undefined> {
  const bytes = await readSmallFile(nodeFileSystem, pathIn(directory)).catch(() => undefined);
  const text = bytes && codec.decode(bytes);
  return text === undefined ? undefined : (JSON.parse(text) as TierState);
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
    const text = codec.encode(JSON.stringify(current()));
    return replaceFile(nodeFileSystem, pathIn(directory), Buffer.from(text)).catch(onFailed);
  };
  return () => {
    if (!isQueued) last = last.then(write);
    isQueued = true;
    return last;
  };
}
