// Creates private temporary directories for files that do not outlive the process.

import { mkdtemp } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { CairnError } from '../errors.js';

/**
 * Creates a directory in the first usable one of `preferred`, `TMPDIR`, `/tmp` and `lastResort`: a service's `TMPDIR` may no
 * longer exist, and a container may have no `/tmp`. Skips locations whose path would be too long. The caller must remove it.
 */
export async function makeScratchDirectory({
  preferred,
  lastResort,
  pathBytesMax = Number.POSITIVE_INFINITY,
}: {
  readonly preferred?: string;
  readonly lastResort?: string;
  readonly pathBytesMax?: number;
} = {}): Promise<string> {
  const parents = [
    ...new Set(
      [preferred, tmpdir(), '/tmp', lastResort].flatMap((parent) => parent ?? []).map((parent) => resolve(parent)),
    ),
  ];
  let cause: unknown;
  for (const parent of parents) {
    const prefix = join(parent, 'cairn-');
    if (Buffer.byteLength(`${prefix}XXXXXX`) > pathBytesMax) continue;
    try {
      return await mkdtemp(prefix);
    } catch (error) {
      cause ??= error;
    }
  }
  const message = `cannot create a temporary directory in ${parents.join(' or ')}: set TMPDIR to a writable directory with a short path`;
  throw new CairnError('failed_precondition', message, { cause });
}
