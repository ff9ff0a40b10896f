// Of blobs that come to a node together, some may have to wait there, since they have moved, or are being deleted. The node puts these
// off, so that nobody waits for them who has sent others, and their sender brings them by themselves.

import type { NamedBlob, WriteResult } from '../../../base/blob-store.js';
import { CairnError } from '../../../base/errors.js';

const putOff = new CairnError('conflict', 'this blob has moved, or is being deleted: it has to come by itself');

/** Nodes of release 0.1.0 put off all of the blobs. */
export function isPutOff(answer: WriteResult | CairnError): boolean {
  return answer instanceof CairnError && answer.code === putOff.code;
}

/** Writes those of the blobs whose indexes are `admitted`, and puts off the others. */
export async function writeAdmitted(
  blobs: readonly NamedBlob[],
  admitted: readonly number[],
  write: (some: readonly NamedBlob[]) => Promise<(WriteResult | CairnError)[]>,
): Promise<(WriteResult | CairnError)[]> {
  if (admitted.length === blobs.length) return write(blobs);
  const answers = blobs.map((): WriteResult | CairnError => putOff);
  const written = await write(admitted.map((at) => blobs[at]!));
  for (const [i, at] of admitted.entries()) answers[at] = written[i]!;
  return answers;
}
