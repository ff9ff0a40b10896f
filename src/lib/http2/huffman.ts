// Decodes HPACK's Huffman code (RFC 7541, appendix B) with a state machine that takes four bits per step.

import { ConnectionError, errorCodes } from './protocol.js';

/**
 * The code length of each byte and finally of EOS, as base-36 digits. The code is canonical, so the lengths determine
 * it: codes of equal length are consecutive, in byte order.
 */
const codeLengths =
  'dnsssssssoussussssssssusssssssss6aacd68baa8b8666555666666678f6cad67777777777777777777777878djde6f5656566657766656765567777' +
  '7fbedskmkkmmmnmnnnnnonoomnonnnnlmnmnnomlkmmnnlnmmolmnnllmlnmnnkmmmnmmnqqkjmnmpqqqrrqopjlqrrqrollqqsrrrkoklmllnmmppooqnqrqq' +
  'rrrrrsrrrrrqu';
const endMark = 256;

/** A step yields the next node of the code tree, and either a decoded byte or one of these two values. */
const nothing = -1;
const invalid = -2;

const { next, ended, mayEnd } = buildSteps();

function buildTree(): { children: [number, number][]; byteAt: Map<number, number> } {
  const children: [number, number][] = [[0, 0]];
  const byteAt = new Map<number, number>();
  const lengths = Array.from(codeLengths, (digit) => Number.parseInt(digit, 36));
  let code = 0;
  for (let length = 1; length <= Math.max(...lengths); length++) {
    code *= 2;
    for (const [byte, itsLength] of lengths.entries()) {
      if (itsLength !== length) continue;
      let node = 0;
      for (let bit = length - 1; bit >= 0; bit--) {
        const side = (code >>> bit) & 1;
        if (children[node]![side] === 0) children[node]![side] = children.push([0, 0]) - 1;
        node = children[node]![side]!;
      }
      byteAt.set(node, byte);
      code++;
    }
  }
  return { children, byteAt };
}

function buildSteps() {
  const { children, byteAt } = buildTree();
  const steps = { next: new Uint16Array(children.length * 16), ended: new Int16Array(children.length * 16) };
  for (let node = 0; node < children.length; node++) {
    for (let half = 0; half < 16 && !byteAt.has(node); half++) {
      let at = node;
      let found = nothing;
      for (let bit = 3; bit >= 0 && found !== invalid; bit--) {
        at = children[at]![(half >> bit) & 1]!;
        const byte = byteAt.get(at);
        if (byte === undefined) continue;
        found = byte === endMark ? invalid : byte;
        at = 0;
      }
      steps.next[node * 16 + half] = at;
      steps.ended[node * 16 + half] = found;
    }
  }
  // A string is padded to a whole byte with ones, a prefix of EOS.
  const paddings = new Uint8Array(children.length);
  for (let node = 0, bits = 0; bits < 8; bits++) {
    paddings[node] = 1;
    node = children[node]![1];
  }
  return { ...steps, mayEnd: paddings };
}

/** The shortest code has five bits. */
const bytesPerByteMax = 8 / 5;
let decoded = Buffer.alloc(1024);

/** Decodes to a Latin-1 string. Throws COMPRESSION_ERROR for invalid input. */
export function decodeHuffman(bytes: Uint8Array, start: number, end: number): string {
  if ((end - start) * bytesPerByteMax > decoded.length) decoded = Buffer.alloc(2 * (end - start));
  let node = 0;
  let length = 0;
  for (let at = start; at < end; at++) {
    const byte = bytes[at]!;
    for (let shift = 4; shift >= 0; shift -= 4) {
      const step = node * 16 + ((byte >> shift) & 15);
      const found = ended[step]!;
      if (found >= 0) decoded[length++] = found;
      else if (found === invalid) throw new ConnectionError(errorCodes.compressionError, 'EOS inside a Huffman string');
      node = next[step]!;
    }
  }
  if (mayEnd[node] !== 1) throw new ConnectionError(errorCodes.compressionError, 'invalid Huffman padding');
  return decoded.toString('latin1', 0, length);
}
