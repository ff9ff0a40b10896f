// Reads a blob and decodes it as a protobuf message.

import { type DescMessage, fromBinary, type MessageShape } from '@bufbuild/protobuf';
import type { NamedBlobs } from '../../../base/blob-store.js';
import type { Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { countBinaryFields } from '../../flow/message-cost.js';
import { readWhole } from '../read-whole.js';

export interface StoredMessage<Schema extends DescMessage> {
  readonly message: MessageShape<Schema>;
  /** The stored encoding. */
  readonly bytes: Uint8Array;
}

/** Undefined if the blob is missing. Throws `invalid_argument` if it is too large or not a valid message. */
export async function readMessage<Schema extends DescMessage>(
  store: Pick<NamedBlobs, 'open' | 'readNow'>,
  schema: Schema,
  digest: Digest,
): Promise<StoredMessage<Schema> | undefined> {
  if (digest.size > limits.storedMessageBytesMax) {
    throw new CairnError('invalid_argument', `a ${schema.name} must not exceed ${limits.storedMessageBytesMax} bytes`);
  }
  const bytes = await readWhole(store, digest);
  if (bytes === undefined) return undefined;
  const countMax = limits.storedMessageFieldsCountMax;
  try {
    if (countBinaryFields(schema, bytes, countMax) <= countMax) return { bytes, message: fromBinary(schema, bytes) };
  } catch (error) {
    throw new CairnError('invalid_argument', `the blob is not a valid ${schema.name}`, { cause: error });
  }
  throw new CairnError('invalid_argument', `a ${schema.name} must not exceed ${countMax} fields`);
}
