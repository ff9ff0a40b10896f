// The one limit on how much content a small input may describe, as a compressed body or as repeated chunks.

import { limits } from '../../base/limits.js';

export function expandsTooMuch(inputBytes: number, contentBytes: number): boolean {
  return contentBytes > limits.decodedBodyBytesFree + limits.decodedBodyRatioMax * inputBytes;
}
