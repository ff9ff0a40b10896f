// Reads the fields of a Protocol Buffers message by number, for the messages that every commit and read sends.

import { CairnError } from '../../base/errors.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { FieldReader, wireTypes } from '../../base/network/protobuf.js';

const noBytes = new Uint8Array(0);
const malformed = () => new CairnError('invalid_argument', 'malformed Protocol Buffers message');

/** A received message. Its methods take a field number, and throw `invalid_argument` for malformed bytes. */
export class WireMessage {
  /** For each field: its tag, its value or length, and the position after that. */
  readonly #fields: number[] = [];

  constructor(
    private readonly source: Uint8Array,
    start = 0,
    end = source.length,
  ) {
    for (const reader = new FieldReader(source, malformed, start, end); reader.next();) {
      if (this.#fields.length > 3 * protocolLimits.requestMessageFieldsCountMax) throw malformed();
      this.#fields.push(8 * reader.field + reader.wireType, reader.number, reader.start);
    }
  }

  number(field: number): number {
    return this.optionalNumber(field) ?? 0;
  }

  optionalNumber(field: number): number | undefined {
    const at = this.#find(8 * field);
    if (at < 0) return undefined;
    const value = this.#fields[at + 1]!;
    if (Number.isSafeInteger(value)) return value;
    throw new CairnError('invalid_argument', `invalid index, term or id: ${value}`);
  }

  flag(field: number): boolean {
    return this.number(field) !== 0;
  }

  /** Returns a view. */
  bytes(field: number): Uint8Array {
    return this.optionalBytes(field) ?? noBytes;
  }

  optionalBytes(field: number): Uint8Array | undefined {
    const at = this.#find(8 * field + wireTypes.bytes);
    return at < 0 ? undefined : this.source.subarray(this.#fields[at + 2], this.#endAt(at));
  }

  message(field: number): WireMessage | undefined {
    const at = this.#find(8 * field + wireTypes.bytes);
    return at < 0 ? undefined : this.#messageAt(at);
  }

  repeated<T>(field: number, decode: (item: WireMessage) => T): T[] {
    const items: T[] = [];
    for (let at = 0; at < this.#fields.length; at += 3) {
      if (this.#fields[at] === 8 * field + wireTypes.bytes) items.push(decode(this.#messageAt(at)));
    }
    return items;
  }

  #messageAt(at: number): WireMessage {
    return new WireMessage(this.source, this.#fields[at + 2], this.#endAt(at));
  }

  #endAt(at: number): number {
    return this.#fields[at + 1]! + this.#fields[at + 2]!;
  }

  /** The last occurrence counts. */
  #find(tag: number): number {
    let at = this.#fields.length - 3;
    while (at >= 0 && this.#fields[at] !== tag) at -= 3;
    return at;
  }
}
