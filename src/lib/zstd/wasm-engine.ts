// libzstd in WebAssembly, for versions of Node without zstd. Each thread loads it synchronously on first use, and keeps
// one context for each direction. Its memory grows to the largest input and output of one call, and never shrinks.

import { readFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { assert } from '../../base/errors.js';
import { openWasmDecoder } from './wasm-decoder.js';
import { compileWasm, instantiateWasm } from './web-assembly.js';
import type { ZstdEngine } from './zstd-engine.js';

type Pointer = number;
type Buffers = [context: Pointer, output: Pointer, outputBytes: number, input: Pointer, inputBytes: number];

/** The Emscripten module inside `@bokuweb/zstd-wasm`. The package's own functions need an asynchronous start. */
interface Library {
  instantiateWasm(imports: object, receive: (instance: object) => object): object;
  init(): void;
  /** Replaced whenever the memory grows. */
  readonly HEAPU8: Uint8Array;
  _malloc(sizeBytes: number): Pointer;
  _free(pointer: Pointer): void;
  _ZSTD_createCCtx(): Pointer;
  _ZSTD_createDCtx(): Pointer;
  /** Both return the size of the output, or a negated error code. */
  _ZSTD_compress_usingDict(...call: [...Buffers, dictionary: 0, dictionaryBytes: 0, level: number]): number;
  _ZSTD_decompress_usingDict(...call: [...Buffers, dictionary: 0, dictionaryBytes: 0]): number;
}

let loaded: { readonly library: Library; readonly compressor: Pointer; readonly decompressor: Pointer } | undefined;

function load(): NonNullable<typeof loaded> {
  const requireInPackage = createRequire(createRequire(import.meta.url).resolve('@bokuweb/zstd-wasm'));
  const glue = requireInPackage.resolve('./zstd.js');
  // A private copy, because a program that uses Cairn's library may also use the package.
  const shared = requireInPackage.cache[glue];
  delete requireInPackage.cache[glue];
  const library = (requireInPackage(glue) as { Module: Library }).Module;
  if (shared === undefined) delete requireInPackage.cache[glue];
  else requireInPackage.cache[glue] = shared;
  const module = compileWasm(readFileSync(requireInPackage.resolve('./zstd.wasm')));
  library.instantiateWasm = (imports, receive) => receive(instantiateWasm(module, imports));
  library.init();
  return { library, compressor: library._ZSTD_createCCtx(), decompressor: library._ZSTD_createDCtx() };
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
    library._free(scratch.start);
    const start = sizeBytes < 2 ** 31 ? library._malloc(sizeBytes) : 0;
    scratch = { start, sizeBytes: start === 0 ? 0 : sizeBytes };
    assert(start !== 0, 'the input and the output fit into WebAssembly memory');
  }
  const output = scratch.start + bytes.length;
  library.HEAPU8.set(bytes, scratch.start);
  const result = call(output, scratch.start);
  if (result === outputTooLong) return undefined;
  if (result < 0) throw new Error(`libzstd reports error ${-result}`);
  target.set(library.HEAPU8.subarray(output, output + result));
  return result;
}

export const wasmEngine: ZstdEngine = {
  name: 'wasm',
  compress(bytes, level, target) {
    loaded ??= load();
    const { library, compressor } = loaded;
    return run(library, bytes, target, (output, input) =>
      library._ZSTD_compress_usingDict(compressor, output, target.length, input, bytes.length, 0, 0, level),
    )!;
  },
  decompressFrame(frame, target) {
    loaded ??= load();
    const { library, decompressor } = loaded;
    return run(library, frame, target, (output, input) =>
      library._ZSTD_decompress_usingDict(decompressor, output, target.length, input, frame.length, 0, 0),
    );
  },
  openDecoder: openWasmDecoder,
};
