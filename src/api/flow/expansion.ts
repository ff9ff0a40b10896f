// The one limit on how much content a small input may describe, as a compressed body or as repeated chunks.

import { callLimits } from '../../base/limits/call.js';

/** A body may expand to `decodedBodyBytesFree` plus this ratio times its compressed size. */
const decodedBodyRatioMax = 100;

export function expandsTooMuch(inputBytes: number, contentBytes: number): boolean {
  return contentBytes > callLimits.decodedBodyBytesFree + decodedBodyRatioMax * inputBytes;
}
