// Reads a blob that is a protobuf message.

import { type DescMessage, fromBinary, type MessageShape } from '@bufbuild/protobuf';
import type { Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { NamedBlobs } from '../../../base/store/blob-store.js';
import { mib } from '../../../base/units.js';
import { countBinaryFields } from '../../flow/message-cost.js';
import { readWhole } from '../read-whole.js';

/** Largest message decoded from a blob: a tree, a directory or an action result. */
const storedMessageBytesMax = 64 * mib;
/** Fields in a message decoded from a blob: enough for a tree of about 350,000 files. */
export const storedMessageFieldsCountMax = 2_097_152;

type Reader = Pick<NamedBlobs, 'open' | 'readNow'>;

/** Undefined if the blob is missing. Throws `invalid_argument` if it is too large for a message. */
export function readEncoded(store: Reader, message: string, digest: Digest): Promise<Uint8Array | undefined> {
  if (digest.size <= storedMessageBytesMax) return readWhole(store, digest);
  throw new CairnError('invalid_argument', `a ${message} must not exceed ${storedMessageBytesMax} bytes`);
}

/** Like `readEncoded`, and decodes the message. Throws `invalid_argument` also if it is not valid. */
export async function readMessage<Schema extends DescMessage>(
  store: Reader,
  schema: Schema,
  digest: Digest,
): Promise<MessageShape<Schema> | undefined> {
  const bytes = await readEncoded(store, schema.name, digest);
  if (bytes === undefined) return undefined;
  const countMax = storedMessageFieldsCountMax;
  try {
    if (countBinaryFields(schema, bytes, countMax) <= countMax) return fromBinary(schema, bytes);
  } catch (error) {
    throw new CairnError('invalid_argument', `the blob is not a valid ${schema.name}`, { cause: error });
  }
  throw new CairnError('invalid_argument', `a ${schema.name} must not exceed ${countMax} fields`);
}
