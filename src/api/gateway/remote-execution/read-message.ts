// Reads a whole blob that holds a message.

import { type DescMessage, fromBinary, type MessageShape } from '@bufbuild/protobuf';
import type { NamedBlobs } from '../../../base/blob-store.js';
import type { Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { countBinaryFields } from '../../flow/message-cost.js';
import { readWhole } from '../read-whole.js';

export interface StoredMessage<Schema extends DescMessage> {
  readonly message: MessageShape<Schema>;
  /** As it is stored. */
  readonly bytes: Uint8Array;
}

/** Undefined when there is no such blob. `invalid_argument` for one that is no message of this kind, or too long for one. */
export async function readMessage<Schema extends DescMessage>(
  store: Pick<NamedBlobs, 'open' | 'readNow'>,
  schema: Schema,
  digest: Digest,
): Promise<StoredMessage<Schema> | undefined> {
  if (digest.size > limits.storedMessageBytesMax) {
    throw new CairnError('invalid_argument', `a ${schema.name} has at most ${limits.storedMessageBytesMax} bytes`);
  }
  const bytes = await readWhole(store, digest);
  if (bytes === undefined) return undefined;
  const countMax = limits.storedMessageFieldsCountMax;
  try {
    if (countBinaryFields(schema, bytes, countMax) <= countMax) return { bytes, message: fromBinary(schema, bytes) };
  } catch (error) {
    throw new CairnError('invalid_argument', `the blob is no ${schema.name}`, { cause: error });
  }
  throw new CairnError('invalid_argument', `a ${schema.name} has at most ${countMax} fields`);
}
