// `cairn gc --erase`: removes deleted content from the data directories of all nodes, or says why some may be left.

import { CairnError } from '../base/errors.js';
import type { Collected, Collector } from '../store/gc/collector.js';
import type { BlobsTotal, StandaloneBlobs, StandaloneChoice } from './standalone-blobs.js';
import { Steps, type StepsDeps } from './steps.js';

const eraseRoundsCountMax = 4;

export interface EraseDeps extends StepsDeps {
  readonly collector: Pick<Collector, 'collectAll' | 'countGarbage'>;
  /** Ends the grace period of all deleted files. */
  purgeDeletedFiles(): Promise<void>;
  sweepStandalone(choice: StandaloneChoice | undefined, signal: AbortSignal | undefined): Promise<StandaloneBlobs>;
}

export interface EraseOptions {
  /** Without it, the erasure deletes no standalone blob, and fails if one may be that of a removed key. */
  readonly deleteStandalone?: StandaloneChoice | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface Erased {
  /** The standalone blobs that it has deleted. */
  readonly deleted: Collected;
  /** What it has left on purpose. */
  readonly remains: readonly string[];
}

/**
 * Erases what was deleted or unreferenced before the call, as far as possible. Fails with `failed_precondition` if a node
 * may have some of it left. Each check comes before the work that relies on it, since an obstacle may end at any time.
 */
export async function eraseDeleted(deps: EraseDeps, { deleteStandalone, signal }: EraseOptions): Promise<Erased> {
  const steps = new Steps(deps, { signal });
  await deps.purgeDeletedFiles();
  await steps.run('sweep-uploads');
  const deleted = { blobs: 0, bytes: 0 };
  let standalone: StandaloneBlobs | undefined;
  // The chunks of a deleted blob become garbage only when its claim is gone, so each collection may call for another.
  for (let rounds = 1; ; rounds++) {
    await steps.run('check-claims');
    await steps.run('finish-deletes');
    standalone = await deps.sweepStandalone(deleteStandalone, signal).catch((error: unknown) => {
      if (signal?.aborted) throw error;
      steps.obstacles.add(`checking the standalone blobs failed: ${(error as Error).message}`);
      return undefined;
    });
    deleted.blobs += standalone?.deleted.blobs ?? 0;
    deleted.bytes += standalone?.deleted.bytes ?? 0;
    if ((await deps.collector.collectAll({ signal })).blobs === 0 && !standalone?.hasFreedChunks) break;
    if (rounds < eraseRoundsCountMax) continue;
    steps.obstacles.add('each collection has found more garbage');
    break;
  }
  const heldCount = await deps.collector.countGarbage(signal);
  if (heldCount > 0) {
    steps.obstacles.add(`a backup, a transfer or a lease still holds unreferenced blobs (${heldCount})`);
  }
  await steps.run('erase');
  const causes = [
    ...steps.obstacles,
    steps.failure ?? [],
    (standalone && undecided(standalone, deleteStandalone)) ?? [],
  ].flat();
  if (causes.length > 0) {
    throw new CairnError('failed_precondition', `deleted content may still be on a disk: ${causes.join('; ')}`);
  }
  const remains: string[] = [];
  if (standalone !== undefined && standalone.left.blobs > 0) {
    remains.push(`standalone blobs stay, although no key or name references them ${amount(standalone.left)}`);
  }
  return { deleted, remains };
}

/** Asks for a choice, if blobs of removed keys may be left. */
function undecided(found: StandaloneBlobs, choice: StandaloneChoice | undefined): string | undefined {
  if (choice === 'all' || choice === 'none') return undefined;
  const keep = 'or with `--delete-standalone none` to keep them';
  if (found.removed.blobs > 0) {
    return `removed keys or git-lfs objects have left standalone blobs ${amount(found.removed)}: run it again with \`--delete-standalone removed\` to delete them, ${keep}`;
  }
  if (!found.hasUnrecordedKeys || found.left.blobs === 0) return undefined;
  return `the server cannot tell which of the blobs without a key or a name ${amount(found.left)} are those of removed keys: run it again with \`--delete-standalone all\` to delete them, including those of \`cairn put\`, ${keep}`;
}

function amount({ blobs, bytes }: BlobsTotal): string {
  return `(${blobs} ${blobs === 1 ? 'blob' : 'blobs'}, ${bytes} bytes)`;
}
