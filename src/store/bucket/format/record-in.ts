// Decodes and verifies one record of an object that is in memory.

import { verifyBlocks } from '../../../lib/log/block-checksums.js';
import {
  decodeRecordHeader,
  headIsValid,
  type NewRecord,
  recordHeadBytes,
  recordHeaderBytes,
} from '../../../lib/log/record.js';
import { objectChecksum } from './log-object.js';

/**
 * `bytes` begins at `base` in the object, and the result is a view of it. Undefined if it has no intact record at
 * `offset`.
 */
export function recordIn(bytes: Uint8Array, offset: number, object: string, base = 0): NewRecord | undefined {
  const header = decodeRecordHeader(bytes, offset);
  if (header === undefined) return undefined;
  const { type, version, metaBytes, payloadBytes } = header;
  const payloadAt = offset + recordHeadBytes(metaBytes, payloadBytes);
  if (!headIsValid(bytes.subarray(offset, payloadAt), objectChecksum(object), base + offset)) return undefined;
  const tableAt = offset + recordHeaderBytes + metaBytes;
  const payload = bytes.subarray(payloadAt, payloadAt + payloadBytes);
  try {
    verifyBlocks(payload, bytes.subarray(tableAt, payloadAt), object, payloadBytes);
  } catch {
    return undefined;
  }
  return { type, version, meta: bytes.subarray(offset + recordHeaderBytes, tableAt), payload };
}
