// HPACK decoder (RFC 7541). Every header block of a connection must be decoded, even for a refused stream, since it may
// update the dynamic table. Table entries are shared `Header` objects, which cache their validation result.

import { connectionLimits } from '../../base/limits/connection.js';
import { decodeHuffman } from './huffman.js';
import { ConnectionError, errorCodes, initialTableBytes } from './protocol.js';
import { staticTable } from './static-table.js';

/** Per-entry overhead in the size of a table (RFC 7541, section 4.1). */
const headerBytes = 32;
/** The most entries that the dynamic table can hold. */
const ringLength = initialTableBytes / headerBytes;

export class Header {
  readonly bytes: number;
  /** Undefined until `request-headers.ts` has classified the header. */
  kind: 'pseudo' | 'single' | 'regular' | 'invalid' | undefined;

  constructor(
    readonly name: string,
    readonly value: string,
  ) {
    this.bytes = headerBytes + name.length + value.length;
  }
}

const staticHeaders = staticTable.map(([name, value]) => new Header(name, value));

export class HeaderDecoder {
  /** The dynamic table, as a ring buffer of `#count` entries that ends at `#newest`. */
  readonly #ring: (Header | undefined)[] = new Array(ringLength);
  #newest = 0;
  #count = 0;
  #tableBytes = 0;
  /** The table size that the encoder has set. */
  #capacity = initialTableBytes;
  #block: Buffer = Buffer.alloc(0);
  #at = 0;

  /**
   * Returns the headers in order, or undefined if they exceed `headerListBytesMax`. Throws COMPRESSION_ERROR for an
   * invalid block. Does not retain the bytes.
   */
  decode(block: Buffer): Header[] | undefined {
    this.#block = block;
    this.#at = 0;
    const headers: Header[] = [];
    let bytes = 0;
    let mayResize = true;
    while (this.#at < block.length) {
      const first = block[this.#at]!;
      if ((first & 0xe0) === 0x20) {
        if (!mayResize) throw unreadable('table size update after a header field');
        this.#resize(this.#number(5));
        continue;
      }
      mayResize = false;
      const header = first >= 0x80 ? this.#known(this.#number(7)) : this.#literal(first >= 0x40);
      bytes += header.bytes;
      if (bytes <= connectionLimits.headerListBytesMax) headers.push(header);
    }
    return bytes <= connectionLimits.headerListBytesMax ? headers : undefined;
  }

  #literal(isKept: boolean): Header {
    const index = this.#number(isKept ? 6 : 4);
    const name = index === 0 ? this.#text() : this.#known(index).name;
    const header = new Header(name, this.#text());
    if (isKept) this.#keep(header);
    return header;
  }

  #known(index: number): Header {
    const back = index - 1 - staticHeaders.length;
    const header = back < 0 ? staticHeaders[index - 1] : this.#ring[(this.#newest - back) & (ringLength - 1)];
    if (header === undefined || back >= this.#count) throw unreadable(`no table entry ${index}`);
    return header;
  }

  #keep(header: Header): void {
    this.#makeSpace(header.bytes);
    if (header.bytes > this.#capacity) return;
    this.#newest = (this.#newest + 1) & (ringLength - 1);
    this.#ring[this.#newest] = header;
    this.#count++;
    this.#tableBytes += header.bytes;
  }

  #resize(capacity: number): void {
    if (capacity > initialTableBytes) throw unreadable(`table size ${capacity} exceeds the limit`);
    this.#capacity = capacity;
    this.#makeSpace(0);
  }

  #makeSpace(bytes: number): void {
    while (this.#count > 0 && this.#tableBytes + bytes > this.#capacity) {
      const oldest = (this.#newest - this.#count + 1) & (ringLength - 1);
      this.#tableBytes -= this.#ring[oldest]!.bytes;
      this.#ring[oldest] = undefined;
      this.#count--;
    }
  }

  /** Reads an HPACK integer with a prefix of `bits` bits. */
  #number(bits: number): number {
    const mask = (1 << bits) - 1;
    let value = this.#byte() & mask;
    if (value < mask) return value;
    for (let shift = 0; shift <= 21; shift += 7) {
      const byte = this.#byte();
      value += (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw unreadable('integer too large');
  }

  #byte(): number {
    const byte = this.#block[this.#at++];
    if (byte === undefined) throw unreadable('truncated');
    return byte;
  }

  #text(): string {
    const isHuffman = this.#block[this.#at]! >= 0x80;
    const length = this.#number(7);
    const start = this.#at;
    const end = start + length;
    if (end > this.#block.length) throw unreadable('truncated');
    this.#at = end;
    return isHuffman ? decodeHuffman(this.#block, start, end) : this.#block.toString('latin1', start, end);
  }
}

function unreadable(why: string): ConnectionError {
  return new ConnectionError(errorCodes.compressionError, `invalid header block: ${why}`);
}
