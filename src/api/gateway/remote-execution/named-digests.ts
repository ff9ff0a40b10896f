// Finds the digests that an encoded ActionResult, Tree or Directory names, without decoding the rest. Each cache hit needs
// them, and the generated decoder would take most of its time.

import type { Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { gatewayLimits } from '../../../base/limits/gateway.js';
import { FieldReader, wireTypes } from '../../../base/network/protobuf.js';
import { refuseTooMany } from '../../rpc/blobs/missing-digests.js';
import { digestAt } from './remote-digest.js';

export interface NamedDigests {
  /** Output files, stdout and stderr; or the files of a tree or a directory. */
  readonly files: Digest[];
  /** Blobs that are `Tree` messages. */
  readonly trees: Digest[];
  /** Blobs that are `Directory` messages. */
  readonly directories: Digest[];
}

/** By field number: the list that a digest belongs in, or the fields of a nested message. */
type Fields = ReadonlyMap<number, keyof NamedDigests | Fields>;

const fieldsOf = (fields: Record<number, keyof NamedDigests | Fields>): Fields =>
  new Map(Object.entries(fields).map(([field, kind]) => [Number(field), kind]));

/** The digest is field 2 of an OutputFile, a FileNode and a DirectoryNode. */
const file = fieldsOf({ 2: 'files' });
const filesOfDirectory = fieldsOf({ 1: file });
const messages = {
  ActionResult: fieldsOf({ 2: file, 3: fieldsOf({ 3: 'trees', 5: 'directories' }), 6: 'files', 8: 'files' }),
  // A tree contains its directories, which need not exist as blobs.
  Tree: fieldsOf({ 1: filesOfDirectory, 2: filesOfDirectory }),
  Directory: fieldsOf({ 1: file, 2: fieldsOf({ 2: 'directories' }) }),
};

export type NamingMessage = keyof typeof messages;

/** Throws `invalid_argument` for a malformed message or digest, and `too_large` for too many digests. */
export function namedDigests(message: NamingMessage, bytes: Uint8Array): NamedDigests {
  const found: NamedDigests = { files: [], trees: [], directories: [] };
  const malformed = () => new CairnError('invalid_argument', `the blob is not a valid ${message}`);
  scan(bytes, new FieldReader(bytes, malformed), messages[message], found);
  return found;
}

function scan(bytes: Uint8Array, reader: FieldReader, fields: Fields, found: NamedDigests): void {
  while (reader.next()) {
    const field = reader.wireType === wireTypes.bytes ? fields.get(reader.field) : undefined;
    if (typeof field === 'string') {
      const count = found[field].push(readDigest(bytes, reader.message()));
      refuseTooMany(count, gatewayLimits.remoteOutputsCountMax, 'outputs');
    } else if (field !== undefined) scan(bytes, reader.message(), field, found);
  }
}

function readDigest(bytes: Uint8Array, reader: FieldReader): Digest {
  let [hashStart, hashEnd, size] = [0, 0, 0];
  while (reader.next()) {
    const { field, wireType, start, number } = reader;
    if (field === 1 && wireType === wireTypes.bytes) [hashStart, hashEnd] = [start, start + number];
    else if (field === 2 && wireType === wireTypes.varint) size = number;
  }
  return digestAt(bytes, hashStart, hashEnd, size);
}
