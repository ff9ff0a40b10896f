// Checks that the messages of one ByteStream.Write call belong together and are in order.

import type { Digest } from '../../../base/digest.js';
import { CairnError } from '../../../base/errors.js';
import type { WriteRequest } from '../../../gen/google/bytestream/bytestream_pb.js';
import { compressedBound } from './compressed-blobs.js';
import { type BlobResource, parseResourceName } from './resource-name.js';

export class WriteSequence {
  readonly name: string;
  readonly resource: BlobResource;
  /** The offset in the uncompressed blob at which this call starts. */
  readonly start: number;
  /** Whether a message had `finish_write`. */
  isFinished = false;
  #offset: number;

  /** `first` is undefined if the stream was empty. */
  constructor(first: WriteRequest | undefined) {
    if (first === undefined) throw new CairnError('invalid_argument', 'an upload must begin with a resource name');
    this.name = first.resourceName;
    this.resource = parseResourceName(this.name, 'write');
    this.start = Number(first.writeOffset);
    this.#offset = this.start;
    if (this.start < 0 || this.start > this.resource.digest.size) {
      throw new CairnError('out_of_range', `write_offset ${first.writeOffset} is outside the blob`);
    }
    this.dataOf(first);
  }

  /** The digest, with its size replaced by the most bytes that the call may send. */
  get sent(): Digest {
    const { digest, isCompressed } = this.resource;
    return isCompressed ? compressedBound(digest) : digest;
  }

  /** Takes the next message, and returns its data. */
  dataOf({ resourceName, writeOffset, finishWrite, data }: WriteRequest): Uint8Array {
    if (resourceName !== '' && resourceName !== this.name) {
      throw new CairnError('invalid_argument', 'all messages of an upload must have the same resource name');
    }
    this.take(Number(writeOffset), finishWrite, data.length);
    return data;
  }

  /** Takes the next message, which has no resource name. */
  take(offset: number, finishes: boolean, length: number): void {
    if (this.isFinished) throw new CairnError('invalid_argument', 'a message follows the one with finish_write');
    // Clients disagree about the offsets of compressed data, and the digest reveals any disorder anyway.
    if (offset !== this.#offset && !this.resource.isCompressed) {
      throw new CairnError('invalid_argument', `write_offset is ${offset}, but must be ${this.#offset}`);
    }
    this.#offset += length;
    this.isFinished = finishes;
  }
}
