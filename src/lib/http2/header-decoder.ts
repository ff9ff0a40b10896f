// Reads header blocks (HPACK, RFC 7541). Every block of a connection must be read, whoever wants it, since blocks refer to the
// headers of earlier ones. Such headers are objects that are made once, and may carry what was found out about them.

import { limits } from '../../base/limits.js';
import { decodeHuffman } from './huffman.js';
import { ConnectionError, errorCodes, initialTableBytes } from './protocol.js';
import { staticTable } from './static-table.js';

/** What a header counts for beside its text. */
const headerBytes = 32;
/** A ring of this length has room for as many headers as the table can hold. */
const ringLength = initialTableBytes / headerBytes;

export class Header {
  readonly bytes: number;
  /** Undefined until `request-headers.ts` has looked at it. */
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
  /** Headers of earlier blocks. The newest one is at `#newest`, older ones lie before it, `#count` in all. */
  readonly #ring: (Header | undefined)[] = new Array(ringLength);
  #newest = 0;
  #count = 0;
  #tableBytes = 0;
  /** What the encoder wants the table to hold. */
  #capacity = initialTableBytes;
  #block: Buffer = Buffer.alloc(0);
  #at = 0;

  /**
   * The headers in order; undefined when they are more than we take. `compressionError` for a block that cannot be read. The
   * bytes may change afterwards.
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
        if (!mayResize) throw unreadable('the table changes in the middle of a block');
        this.#resize(this.#number(5));
        continue;
      }
      mayResize = false;
      const header = first >= 0x80 ? this.#known(this.#number(7)) : this.#literal(first >= 0x40);
      bytes += header.bytes;
      if (bytes <= limits.headerListBytesMax) headers.push(header);
    }
    return bytes <= limits.headerListBytesMax ? headers : undefined;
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
    if (header === undefined || back >= this.#count) throw unreadable(`there is no header ${index}`);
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
    if (capacity > initialTableBytes) throw unreadable(`a table of ${capacity} bytes was not agreed on`);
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

  /** A number that begins in the last bits of the next byte. */
  #number(bits: number): number {
    const mask = (1 << bits) - 1;
    let value = this.#byte() & mask;
    if (value < mask) return value;
    for (let shift = 0; shift <= 21; shift += 7) {
      const byte = this.#byte();
      value += (byte & 0x7f) << shift;
      if (byte < 0x80) return value;
    }
    throw unreadable('a number is too large');
  }

  #byte(): number {
    const byte = this.#block[this.#at++];
    if (byte === undefined) throw unreadable('it ends in its middle');
    return byte;
  }

  #text(): string {
    const isHuffman = this.#block[this.#at]! >= 0x80;
    const length = this.#number(7);
    const start = this.#at;
    const end = start + length;
    if (end > this.#block.length) throw unreadable('it ends in its middle');
    this.#at = end;
    return isHuffman ? decodeHuffman(this.#block, start, end) : this.#block.toString('latin1', start, end);
  }
}

function unreadable(why: string): ConnectionError {
  return new ConnectionError(errorCodes.compressionError, `a header block cannot be read: ${why}`);
}
