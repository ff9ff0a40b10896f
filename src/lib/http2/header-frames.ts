// Reassembles a header block from a HEADERS frame and its CONTINUATION frames (RFC 9113, section 6.2).

import { kib } from '../../base/units.js';
import { ConnectionError, errorCodes, frameFlags, readUint32 } from './protocol.js';

/** Encoded size of a request's headers, and the number of their frames. */
export const headerBlockBytesMax = 64 * kib;
const headerFramesCountMax = 32;

export interface ReceivedBlock {
  readonly streamId: number;
  /** Whether END_STREAM is set. */
  readonly isEnd: boolean;
  /** Valid until the next frame. */
  readonly bytes: Buffer;
}

export class HeaderFrames {
  /** The incomplete block, if any. */
  #open: (Omit<ReceivedBlock, 'bytes'> & { readonly parts: Buffer[] }) | undefined;
  #openBytes = 0;

  /** The stream of the incomplete block. Only its CONTINUATION frames may follow. */
  get openStreamId(): number | undefined {
    return this.#open?.streamId;
  }

  /** Takes a HEADERS frame. Returns the block if it is complete. */
  begin(flags: number, streamId: number, payload: Buffer): ReceivedBlock | undefined {
    let bytes = (flags & frameFlags.padded) === 0 ? payload : withoutPadding(payload);
    if ((flags & frameFlags.priority) !== 0) {
      if (bytes.length < 5) throw new ConnectionError(errorCodes.frameSizeError, 'truncated priority field');
      refuseSelfDependence(streamId, bytes);
      bytes = bytes.subarray(5);
    }
    const isEnd = (flags & frameFlags.endStream) !== 0;
    if ((flags & frameFlags.endHeaders) !== 0) return { streamId, isEnd, bytes };
    this.#open = { streamId, isEnd, parts: [Buffer.from(bytes)] };
    this.#openBytes = bytes.length;
    return undefined;
  }

  /** Takes a CONTINUATION frame. Returns the block if it is complete. */
  continue(flags: number, payload: Buffer): ReceivedBlock | undefined {
    if (this.#open === undefined) throw new ConnectionError(errorCodes.protocolError, 'unexpected CONTINUATION frame');
    const { streamId, isEnd, parts } = this.#open;
    parts.push(Buffer.from(payload));
    this.#openBytes += payload.length;
    if (this.#openBytes > headerBlockBytesMax || parts.length > headerFramesCountMax) {
      throw new ConnectionError(errorCodes.enhanceYourCalm, 'header block too large');
    }
    if ((flags & frameFlags.endHeaders) === 0) return undefined;
    this.#open = undefined;
    return { streamId, isEnd, bytes: Buffer.concat(parts) };
  }
}

/** Strips the padding from the payload of a PADDED frame. */
export function withoutPadding(payload: Buffer): Buffer {
  const padding = payload[0];
  if (padding === undefined) throw new ConnectionError(errorCodes.frameSizeError, 'missing pad length');
  if (padding >= payload.length) throw new ConnectionError(errorCodes.protocolError, 'padding exceeds the payload');
  return payload.subarray(1, payload.length - padding);
}

export function refuseSelfDependence(streamId: number, priority: Buffer): void {
  if ((readUint32(priority, 0) & 0x7fffffff) === streamId) {
    throw new ConnectionError(errorCodes.protocolError, 'a stream depends on itself');
  }
}
