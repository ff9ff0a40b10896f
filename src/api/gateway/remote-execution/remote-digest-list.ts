// Reads the digests of a FindMissingBlobsRequest in place, like `DigestList`. An instance name may precede them, and a
// digest function may follow.

import { type Digest, hashLength } from '../../../base/digest.js';
import type { DigestFunction_Value } from '../../../gen/build/bazel/remote/execution/v2/remote_execution_pb.js';
import type { RequestedDigests } from '../../rpc/blobs/missing-digests.js';
import { continues, FieldList, numberIn } from '../../rpc/fast-path/field-list.js';
import { digestAt } from './remote-digest.js';

const [instanceTag, digestTag, functionTag] = [0x0a, 0x12, 0x18];
const [hashTag, sizeTag] = [0x0a, 0x10];
const hexBytes = 2 * hashLength;
/** The position of the hex digits within a field. */
const hexStart = 4;
const hexEnd = hexStart + hexBytes;

export class RemoteDigestList extends FieldList implements RequestedDigests {
  digestFunction: DigestFunction_Value = 0;
  readonly #sizes: number[] = [];

  /** Undefined unless the message has the canonical encoding. The bytes must not change afterwards. */
  static parse(bytes: Uint8Array): RemoteDigestList | undefined {
    const hasInstance = bytes[0] === instanceTag;
    if (hasInstance && bytes[1]! >= continues) return undefined;
    const list = new RemoteDigestList(bytes, hasInstance ? 2 + bytes[1]! : 0);
    return list.#parse() ? list : undefined;
  }

  #parse(): boolean {
    const { bytes, ends } = this;
    let at = this.startOf(0);
    while (bytes[at] === digestTag) {
      const end = at + 2 + bytes[at + 1]!;
      if (bytes[at + 1]! >= continues || end > bytes.length || end < at + hexEnd) return false;
      if (bytes[at + 2] !== hashTag || bytes[at + 3] !== hexBytes) return false;
      const size = end === at + hexEnd ? 0 : numberIn(bytes, sizeTag, at + hexEnd, end);
      if (size === undefined) return false;
      ends.push(end);
      this.#sizes.push(size);
      at = end;
    }
    if (at === bytes.length) return true;
    const isFunction = bytes[at] === functionTag && at + 2 === bytes.length && bytes[at + 1]! < continues;
    if (isFunction) this.digestFunction = bytes[at + 1]!;
    return isFunction;
  }

  at(index: number): Digest {
    const start = this.startOf(index);
    return digestAt(this.bytes, start + hexStart, start + hexEnd, this.#sizes[index]!);
  }
}
