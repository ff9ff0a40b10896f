// libzstd in WebAssembly, for versions of Node without zstd. Each thread loads it synchronously on first use, and keeps
// one context for each direction. Its memory grows to the largest input and output of one call, and never shrinks.

import { assert } from '../../base/errors.js';
import { readPackageFile } from '../../base/node/package-file.js';
import { compileWasm, instantiateWasm } from '../../base/node/web-assembly.js';
import { openWasmDecoder } from './wasm-decoder.js';
import type { ZstdEngine } from './zstd-engine.js';

type Pointer = number;
type Buffers = [context: Pointer, output: Pointer, outputBytes: number, input: Pointer, inputBytes: number];

/** The module inside `@bokuweb/zstd-wasm`. The package's own functions need an asynchronous start. */
interface Library {
  readonly memory: { readonly buffer: ArrayBuffer; grow(pages: number): void };
  initialize(): void;
  malloc(sizeBytes: number): Pointer;
  free(pointer: Pointer): void;
  ZSTD_createCCtx(): Pointer;
  ZSTD_createDCtx(): Pointer;
  /** Both return the size of the output, or a negated error code. */
  ZSTD_compress_usingDict(...call: [...Buffers, dictionary: 0, dictionaryBytes: 0, level: number]): number;
  ZSTD_decompress_usingDict(...call: [...Buffers, dictionary: 0, dictionaryBytes: 0]): number;
}

/** The module's names are minified. Those of the pinned version are in the package's `zstd.js`. */
const exportNames: Readonly<Record<keyof Library, string>> = {
  memory: 'f',
  initialize: 'g',
  malloc: 's',
  free: 't',
  ZSTD_createCCtx: 'j',
  ZSTD_createDCtx: 'n',
  ZSTD_compress_usingDict: 'l',
  ZSTD_decompress_usingDict: 'q',
};

const pageBytes = 64 * 1024;

let loaded: { readonly library: Library; readonly compressor: Pointer; readonly decompressor: Pointer } | undefined;

function load(): NonNullable<typeof loaded> {
  const abort = () => assert(false, 'libzstd does not abort');
  const resizeHeap = (sizeBytes: number) => {
    try {
      library.memory.grow(Math.ceil(((sizeBytes >>> 0) - library.memory.buffer.byteLength) / pageBytes));
      return true;
    } catch {
      return false;
    }
  };
  const module = compileWasm(readPackageFile('@bokuweb/zstd-wasm', 'zstd.wasm'));
  const { exports } = instantiateWasm(module, { a: { a: abort, b: abort, c: abort, d: abort, e: resizeHeap } });
  const members = Object.entries(exportNames).map(([name, minified]) => [name, Reflect.get(exports, minified)]);
  const library: Library = Object.fromEntries(members);
  library.initialize();
  return { library, compressor: library.ZSTD_createCCtx(), decompressor: library.ZSTD_createDCtx() };
}

/** `ZSTD_error_dstSize_tooSmall`. */
const outputTooLong = -70;

/** The one allocation that holds the input and the output of a call. */
let scratch = { start: 0, sizeBytes: 0 };

/** Copies the input into the library's memory, runs `call`, and copies its output. Undefined if that does not fit. */
function run(
  library: Library,
  bytes: Uint8Array,
  target: Uint8Array,
  call: (output: Pointer, input: Pointer) => number,
): number | undefined {
  const sizeBytes = bytes.length + target.length;
  if (sizeBytes > scratch.sizeBytes) {
    library.free(scratch.start);
    const start = sizeBytes < 2 ** 31 ? library.malloc(sizeBytes) : 0;
    scratch = { start, sizeBytes: start === 0 ? 0 : sizeBytes };
    assert(start !== 0, 'the input and the output fit into WebAssembly memory');
  }
  const output = scratch.start + bytes.length;
  new Uint8Array(library.memory.buffer).set(bytes, scratch.start);
  const result = call(output, scratch.start);
  if (result === outputTooLong) return undefined;
  if (result < 0) throw new Error(`libzstd reports error ${-result}`);
  target.set(new Uint8Array(library.memory.buffer, output, result));
  return result;
}

export const wasmEngine: ZstdEngine = {
  name: 'wasm',
  compress(bytes, level, target) {
    loaded ??= load();
    const { library, compressor } = loaded;
    return run(library, bytes, target, (output, input) =>
      library.ZSTD_compress_usingDict(compressor, output, target.length, input, bytes.length, 0, 0, level),
    )!;
  },
  decompressFrame(frame, target) {
    loaded ??= load();
    const { library, decompressor } = loaded;
    return run(library, frame, target, (output, input) =>
      library.ZSTD_decompress_usingDict(decompressor, output, target.length, input, frame.length, 0, 0),
    );
  },
  openDecoder: openWasmDecoder,
};
