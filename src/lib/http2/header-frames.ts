// Puts together the header blocks that clients send, from a frame of HEADERS and those that continue it (RFC 9113, section 6.2).

import { limits } from '../../base/limits.js';
import { ConnectionError, errorCodes, frameFlags, readUint32 } from './protocol.js';

export interface ReceivedBlock {
  readonly streamId: number;
  /** The stream has nothing behind these headers. */
  readonly isEnd: boolean;
  /** Valid until the next frame. */
  readonly bytes: Buffer;
}

export class HeaderFrames {
  /** A block whose end has not come. */
  #open: (Omit<ReceivedBlock, 'bytes'> & { readonly parts: Buffer[] }) | undefined;
  #openBytes = 0;

  /** The stream of a block that is not complete. No other frame may come then. */
  get openStreamId(): number | undefined {
    return this.#open?.streamId;
  }

  /** Takes a frame of HEADERS. Returns the block if it is complete. */
  begin(flags: number, streamId: number, payload: Buffer): ReceivedBlock | undefined {
    let bytes = (flags & frameFlags.padded) === 0 ? payload : withoutPadding(payload);
    if ((flags & frameFlags.priority) !== 0) {
      if (bytes.length < 5) throw new ConnectionError(errorCodes.frameSizeError, 'a priority is cut off');
      refuseSelfDependence(streamId, bytes);
      bytes = bytes.subarray(5);
    }
    const isEnd = (flags & frameFlags.endStream) !== 0;
    if ((flags & frameFlags.endHeaders) !== 0) return { streamId, isEnd, bytes };
    this.#open = { streamId, isEnd, parts: [Buffer.from(bytes)] };
    this.#openBytes = bytes.length;
    return undefined;
  }

  /** Takes a frame of CONTINUATION. Returns the block if it is complete. */
  continue(flags: number, payload: Buffer): ReceivedBlock | undefined {
    if (this.#open === undefined) throw new ConnectionError(errorCodes.protocolError, 'nothing is to be continued');
    const { streamId, isEnd, parts } = this.#open;
    parts.push(Buffer.from(payload));
    this.#openBytes += payload.length;
    if (this.#openBytes > limits.headerBlockBytesMax || parts.length > limits.headerFramesCountMax) {
      throw new ConnectionError(errorCodes.enhanceYourCalm, 'the headers do not end');
    }
    if ((flags & frameFlags.endHeaders) === 0) return undefined;
    this.#open = undefined;
    return { streamId, isEnd, bytes: Buffer.concat(parts) };
  }
}

/** The payload of a frame that has the flag `padded`. */
export function withoutPadding(payload: Buffer): Buffer {
  const padding = payload[0];
  if (padding === undefined) throw new ConnectionError(errorCodes.frameSizeError, 'a frame lacks its padding');
  if (padding >= payload.length) throw new ConnectionError(errorCodes.protocolError, 'a frame is all padding');
  return payload.subarray(1, payload.length - padding);
}

export function refuseSelfDependence(streamId: number, priority: Buffer): void {
  if ((readUint32(priority, 0) & 0x7fffffff) === streamId) {
    throw new ConnectionError(errorCodes.protocolError, 'a stream depends on itself');
  }
}
