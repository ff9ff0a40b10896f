// Compares the entries of a directory with a tree. Contents are hashed, unless the caller knows the
// result. Worker threads hash a few batches ahead; results keep the order of the walk.

import { yieldTurn } from '../../base/async/interruptible.js';
import { hashHex } from '../../base/digest.js';
import { commandLimits } from '../../base/limits/command.js';
import type { Examined, ExpectedFile, ExpectedLink } from './entry-worker.js';
import type { EntryWorkers } from './entry-workers.js';
import type { Place, Step } from './tree-walk.js';

/** A walk step with its comparison result. `found` is empty if the entry matches the tree. */
export type Compared = Exclude<Step, { readonly place: Place }> | { readonly place: Place; readonly found: Examined };

/** Yields batches of steps in order. Throws `canceled` soon after the signal is aborted. */
export async function* compare(
  steps: AsyncIterable<Step>,
  workers: EntryWorkers,
  signal: AbortSignal,
  fromRecords: (place: Place) => Examined | undefined = () => undefined,
): AsyncGenerator<readonly Compared[]> {
  const ahead: (Compared[] | Promise<Compared[]>)[] = [];
  for await (const { batch, pause } of inBatches(steps)) {
    // Unchanged files wait for nothing, but signals and the renewal of the read hold need the event loop.
    await yieldTurn(signal);
    const compared = examineBatch(batch, workers, fromRecords);
    if (!Array.isArray(compared)) compared.catch(() => {});
    ahead.push(compared);
    // Batches that wait for nothing would only make V8 grow its young generation.
    while (
      Array.isArray(ahead[0]) ||
      ahead.length > (pause ? 0 : workers.threads * commandLimits.hashTasksAheadCountMax)
    )
      yield await ahead.shift()!;
  }
  for (const compared of ahead) yield await compared;
}

function examineBatch(
  batch: readonly Step[],
  workers: EntryWorkers,
  fromRecords: (place: Place) => Examined | undefined,
): Compared[] | Promise<Compared[]> {
  const wanted: (ExpectedFile | ExpectedLink)[] = [];
  const known = batch.map((step) => {
    if (step === 'pause' || 'extra' in step) return undefined;
    const found = compareByType(step.place) ?? fromRecords(step.place);
    if (found === undefined) wanted.push(...expected(step.place));
    return found;
  });
  const merged = (results: Iterator<Examined>) =>
    batch.map((step, i) => {
      if (step === 'pause' || 'extra' in step) return step;
      return { place: step.place, found: known[i] ?? results.next().value! };
    });
  return wanted.length === 0
    ? merged([].values())
    : workers.examine(wanted).then((results) => merged(results.values()));
}

/** The result if the entry's type decides it; undefined if the entry must be read. */
function compareByType({ item, existing }: Place): Examined | undefined {
  if (existing === undefined) return ['missing'];
  if (existing !== item.kind) return ['type'];
  return item.kind === 'directory' ? [] : undefined;
}

function expected({ item, name, directory }: Place): (ExpectedFile | ExpectedLink)[] {
  if (directory === undefined || item.kind === 'directory') return [];
  if (item.kind === 'symlink') return [{ directory: directory.path, name, target: item.target }];
  const { digest, executable, readonly, modifiedAt } = item;
  const { size, hash } = digest;
  return [{ directory: directory.path, name, hash: hashHex(hash), size, executable, readonly, modifiedAt }];
}

/** Batches steps to amortize the round trip to a worker. A pause ends a batch. */
async function* inBatches(
  steps: AsyncIterable<Step>,
): AsyncGenerator<{ readonly batch: readonly Step[]; readonly pause: boolean }> {
  let batch: Step[] = [];
  let bytes = 0;
  for await (const step of steps) {
    batch.push(step);
    const pause = step === 'pause';
    if (!pause && 'place' in step && step.place.item.kind === 'file' && step.place.existing === 'file') {
      bytes += step.place.item.digest.size;
    }
    if (!pause && batch.length < commandLimits.hashTaskFilesCountMax && bytes < commandLimits.hashTaskBytesMax)
      continue;
    yield { batch, pause };
    batch = [];
    bytes = 0;
  }
  if (batch.length > 0) yield { batch, pause: false };
}
