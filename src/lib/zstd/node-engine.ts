// Zstandard from `node:zlib`, which has it from Node 22.15. Its documented functions make a new context and a new output
// buffer for every call, which costs about as much as compressing a block. This engine keeps its contexts, and drives them
// through their undocumented handles, so only this file uses those. It is undefined on a Node without them.

import * as zlib from 'node:zlib';
import type { ZstdEngine } from './zstd-engine.js';

type Span = [bytes: Uint8Array, offset: number, length: number];

interface ZstdStream {
  readonly _handle: {
    writeSync(directive: number, ...spans: [...Span, ...Span]): void;
    /** Called during `writeSync`. */
    onerror: (message: string) => void;
  };
  /** After `writeSync`: the unused bytes of the output, and those of the input. */
  readonly _writeState: Uint32Array;
  close(): void;
}

/** Missing from the types of Node 20. */
interface NodeZstd {
  createZstdCompress(options: { readonly params: Readonly<Record<number, number>> }): ZstdStream;
  createZstdDecompress(): ZstdStream;
}

/** `ZSTD_c_compressionLevel`. */
const levelParameter = 100;
/** `ZSTD_e_continue` and `ZSTD_e_end`. */
const [proceed, endFrame] = [0, 2];

class Context {
  /** Whether the last run has failed or left input. The context is then inside a frame, and of no further use. */
  isSpoiled = false;
  #failure: string | undefined;

  constructor(private readonly stream: ZstdStream) {
    stream._handle.onerror = (message) => {
      this.#failure = message;
    };
  }

  /** Returns the length of the output, or undefined if it does not fit. */
  run(directive: number, input: Uint8Array, output: Uint8Array): number | undefined {
    const { _handle: handle, _writeState: unused } = this.stream;
    handle.writeSync(directive, input, 0, input.length, output, 0, output.length);
    // libzstd leaves the last byte of a frame unread until all of its content is written.
    this.isSpoiled = this.#failure !== undefined || unused[1] !== 0;
    if (this.#failure !== undefined) throw new Error(`libzstd reports: ${this.#failure}`);
    return this.isSpoiled ? undefined : output.length - unused[0]!;
  }

  close(): void {
    this.stream.close();
  }
}

function usable(context: Context | undefined, create: () => ZstdStream): Context {
  if (context?.isSpoiled === false) return context;
  context?.close();
  return new Context(create());
}

function engineOf(node: NodeZstd): ZstdEngine {
  const compressors: (Context | undefined)[] = [];
  let decompressor: Context | undefined;
  return {
    name: 'node',
    compress(bytes, level, target) {
      const create = () => node.createZstdCompress({ params: { [levelParameter]: level } });
      compressors[level] = usable(compressors[level], create);
      return compressors[level].run(endFrame, bytes, target)!;
    },
    decompressFrame(frame, target) {
      decompressor = usable(decompressor, node.createZstdDecompress);
      return decompressor.run(proceed, frame, target);
    },
    openDecoder() {
      const context = new Context(node.createZstdDecompress());
      return {
        decode(part, target) {
          const length = context.run(proceed, part, target);
          if (length === undefined) throw new Error('libzstd did not consume the whole block');
          return length;
        },
        close: () => context.close(),
      };
    },
  };
}

function hasHandles(node: Partial<NodeZstd>): node is NodeZstd {
  const stream: Partial<ZstdStream> | undefined = node.createZstdDecompress?.();
  const isKnown = typeof stream?._handle?.writeSync === 'function' && stream._writeState instanceof Uint32Array;
  stream?.close?.();
  return isKnown;
}

const node = zlib as Partial<NodeZstd>;

export const nodeEngine: ZstdEngine | undefined = hasHandles(node) ? engineOf(node) : undefined;
