// Zstandard from `node:zlib`. Its documented functions make a new context and a new output buffer for every call, and cannot
// decode a stream synchronously. This engine keeps its contexts, and drives them through their undocumented handles, so only
// this file uses those. All methods write to the start of the caller's `target`, and return the length that they have written.

import { constants, createZstdCompress, createZstdDecompress, type Zlib } from 'node:zlib';
import { assert } from '../../base/errors.js';
import { rawFrame } from './frame-format.js';

type Span = [bytes: Uint8Array, offset: number, length: number];

interface ZstdStream extends Zlib {
  readonly _handle: {
    writeSync(directive: number, ...spans: [...Span, ...Span]): void;
    /** Called during `writeSync`. */
    onerror: (message: string) => void;
  };
  /** After `writeSync`: the unused bytes of the output, and those of the input. */
  readonly _writeState: Uint32Array;
}

class Context {
  /** Whether the last run has failed or left input. The context is then inside a frame, and of no further use. */
  isSpoiled = false;
  readonly #stream: ZstdStream;
  #failure: string | undefined;

  constructor(stream: Zlib) {
    this.#stream = stream as ZstdStream;
    this.#stream._handle.onerror = (message) => {
      this.#failure = message;
    };
  }

  /** Returns the length of the output, or undefined if it does not fit. */
  run(directive: number, input: Uint8Array, output: Uint8Array): number | undefined {
    const { _handle: handle, _writeState: unused } = this.#stream;
    // Bun and Deno may throw.
    this.isSpoiled = true;
    handle.writeSync(directive, input, 0, input.length, output, 0, output.length);
    if (this.#failure !== undefined) throw new Error(`libzstd reports: ${this.#failure}`);
    // libzstd leaves the last byte of a frame unread until all of its content is written.
    this.isSpoiled = unused[1] !== 0;
    return this.isSpoiled ? undefined : output.length - unused[0]!;
  }

  close(): void {
    this.#stream.close();
  }
}

function usable(context: Context | undefined, create: () => Zlib): Context {
  if (context?.isSpoiled === false) return context;
  context?.close();
  return new Context(create());
}

const compressors: (Context | undefined)[] = [];
let decompressor: Context | undefined;

export const zstdEngine = {
  /** Writes one frame that declares its content size. `target` must have at least `frameBytesMax` bytes. */
  compress(bytes: Uint8Array, level: number, target: Uint8Array): number {
    // Node takes an empty input after a complete frame for a repeated end of that frame, and writes nothing.
    if (bytes.length === 0) return rawFrame(bytes, target).length;
    const create = () => createZstdCompress({ params: { [constants.ZSTD_c_compressionLevel]: level } });
    compressors[level] = usable(compressors[level], create);
    const length = compressors[level].run(constants.ZSTD_e_end, bytes, target);
    assert(length !== undefined && length > 0, 'libzstd has written a frame');
    return length;
  },

  /** Decompresses exactly one complete frame. Returns undefined if its content does not fit, and throws if it is invalid. */
  decompressFrame(frame: Uint8Array, target: Uint8Array): number | undefined {
    decompressor = usable(decompressor, createZstdDecompress);
    return decompressor.run(constants.ZSTD_e_continue, frame, target);
  },
};

/** Decompresses one frame of any length. It allocates the frame's window, so the caller must have checked the frame's header. */
export class FrameDecoder {
  readonly #context = new Context(createZstdDecompress());

  /**
   * Takes the next part of the frame: its header, one whole block, or its checksum. `target` must have at least
   * `blockBytesMax` bytes. Throws if the part is invalid.
   */
  decode(part: Uint8Array, target: Uint8Array): number {
    const length = this.#context.run(constants.ZSTD_e_continue, part, target);
    if (length === undefined) throw new Error('libzstd did not consume the whole block');
    return length;
  }

  /** Frees the decoder's memory. Must be called once. */
  close(): void {
    this.#context.close();
  }
}
