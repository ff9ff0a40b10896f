// Finds the digests that an encoded ActionResult, Tree or Directory names, without decoding the rest. Each cache hit needs
// them, and the generated decoder would take most of its time.

import type { Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import { gatewayLimits } from '../../../base/limits/gateway.js';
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

const [varint, fixed64, delimited, fixed32] = [0, 1, 2, 5];

/** Throws `invalid_argument` for a malformed message or digest, and `too_large` for too many digests. */
export function namedDigests(message: NamingMessage, bytes: Uint8Array): NamedDigests {
  const scanner = new Scanner(message, bytes);
  scanner.scan(messages[message], bytes.length);
  return scanner.found;
}

class Scanner {
  readonly found: NamedDigests = { files: [], trees: [], directories: [] };
  #at = 0;
  /** The end of the field whose tag was read last, and its value if it is a number. */
  #fieldEnd = 0;
  #value = 0;

  constructor(
    private readonly message: NamingMessage,
    private readonly bytes: Uint8Array,
  ) {}

  scan(fields: Fields, end: number): void {
    while (this.#at < end) {
      const tag = this.#tag(end);
      const fieldEnd = this.#fieldEnd;
      const field = tag % 8 === delimited ? fields.get(Math.floor(tag / 8)) : undefined;
      if (typeof field === 'string') {
        refuseTooMany(this.found[field].push(this.#digest(fieldEnd)), gatewayLimits.remoteOutputsCountMax, 'outputs');
      } else if (field !== undefined) this.scan(field, fieldEnd);
      this.#at = fieldEnd;
    }
  }

  #digest(end: number): Digest {
    let [hashStart, hashEnd, size] = [0, 0, 0];
    for (; this.#at < end; this.#at = this.#fieldEnd) {
      const tag = this.#tag(end);
      if (tag === 8 + delimited) [hashStart, hashEnd] = [this.#at, this.#fieldEnd];
      else if (tag === 16 + varint) size = this.#value;
    }
    return digestAt(this.bytes, hashStart, hashEnd, size);
  }

  /** Reads a field's tag, and stops before its content. The field must end by `end`. */
  #tag(end: number): number {
    const tag = this.#number(end);
    const type = tag % 8;
    if (type === varint || type === delimited) this.#value = this.#number(end);
    else if (type !== fixed64 && type !== fixed32) throw this.#malformed();
    this.#fieldEnd = this.#at + (type === delimited ? this.#value : type === fixed64 ? 8 : type === fixed32 ? 4 : 0);
    if (tag < 8 || this.#fieldEnd > end) throw this.#malformed();
    return tag;
  }

  /** A varint. Above 2⁵³ it is inexact, and too large for any use. */
  #number(end: number): number {
    for (let value = 0, unit = 1; this.#at < end && unit < 2 ** 64; unit *= 128) {
      const byte = this.bytes[this.#at++]!;
      value += (byte & 0x7f) * unit;
      if (byte < 0x80) return value;
    }
    throw this.#malformed();
  }

  #malformed(): CairnError {
    return new CairnError('invalid_argument', `the blob is not a valid ${this.message}`);
  }
}
