// The messages of a response, decompressed. In gRPC-Web, the last one holds the trailers.

import { protocolLimits } from '../../base/limits/protocol.js';
import { compressedFlag } from '../../base/network/envelope.js';
import { freeBuffer } from '../../base/node/buffers.js';
import { EnvelopeCollector } from '../../base/node/envelope-collector.js';
import { decompressed } from './compressed-envelope.js';

const trailersFlag = 0x80;

export class MessageReader extends EnvelopeCollector {
  /** The encoding of compressed messages. */
  encoding: 'gzip' | 'zstd' = 'gzip';

  constructor() {
    super(protocolLimits.requestMessageBytesMax);
  }

  /** Like `push`, with decompressed messages. */
  read(piece: Uint8Array, found: (message: Uint8Array, isTrailers: boolean) => void): void {
    this.push(piece, (message, flags) => {
      const content = flags & compressedFlag ? decompressed(message, this.encoding) : message;
      if (content !== message) freeBuffer(message);
      found(content, (flags & trailersFlag) !== 0);
    });
  }
}
