// libzstd's streaming decoder in WebAssembly, from the package `zstddec`, since the build in `wasm-engine.ts` has none.
// Cairn calls the module directly: the package's wrapper ignores errors, and cannot wait for input. The decoders of a
// thread share one instance. Its memory cannot shrink, so a large one is dropped when its last decoder closes.

import { assert } from '../../base/errors.js';
import { readPackageFile } from '../../base/node/package-file.js';
import { compileWasm, instantiateWasm } from '../../base/node/web-assembly.js';
import { mib } from '../../base/units.js';
import { blockBytesMax, frameBytesMax } from './frame-format.js';
import type { FrameDecoder } from './zstd-engine.js';

/** A thread drops its WebAssembly decoders' memory when none is in use, if it has grown beyond this. */
const zstdIdleMemoryBytesMax = 32 * mib;

type Pointer = number;

interface Library {
  readonly memory: { readonly buffer: ArrayBuffer };
  malloc(sizeBytes: number): Pointer;
  free(pointer: Pointer): void;
  ZSTD_createDCtx(): Pointer;
  ZSTD_freeDCtx(context: Pointer): void;
  /** Takes a `ZSTD_outBuffer` and a `ZSTD_inBuffer`. A negative result is an error code. */
  ZSTD_decompressStream(context: Pointer, output: Pointer, input: Pointer): number;
}

/** Each of the two structures has three 32-bit fields: the start, the size and the position. */
const structureBytes = 12;
/** Holds any block with its header. */
const bufferBytes = frameBytesMax(blockBytesMax);

let module: object | undefined;
let shared: Library | undefined;
let openCount = 0;

function load(): Library {
  if (module === undefined) {
    // The package embeds the module as base64, in which WebAssembly's magic number begins with these letters.
    const source = readPackageFile('zstddec/stream', 'zstddec-stream.mjs').toString('latin1');
    const code = /AGFzbQ[\w+/=]+/.exec(source)?.[0];
    assert(code !== undefined, 'zstddec embeds its WebAssembly module');
    module = compileWasm(Buffer.from(code, 'base64'));
  }
  return instantiateWasm(module, { env: { emscripten_notify_memory_growth() {} } }).exports as Library;
}

export function openWasmDecoder(): FrameDecoder {
  shared ??= load();
  const library = shared;
  const context = library.ZSTD_createDCtx();
  const structures = library.malloc(2 * structureBytes + 2 * bufferBytes);
  assert(context !== 0 && structures !== 0, 'the decoders fit into WebAssembly memory');
  const output = structures + 2 * structureBytes;
  const input = output + bufferBytes;
  // A view is invalid after the memory has grown, which decoding may cause.
  const fields = () => new Uint32Array(library.memory.buffer, structures, 6);
  openCount++;
  return {
    decode(part, target) {
      new Uint8Array(library.memory.buffer, input, bufferBytes).set(part);
      fields().set([output, bufferBytes, 0, input, part.length, 0]);
      const result = library.ZSTD_decompressStream(context, structures, structures + structureBytes);
      if (result < 0) throw new Error(`libzstd reports error ${-result}`);
      const [, , producedBytes, , , consumedBytes] = fields();
      if (consumedBytes !== part.length) throw new Error('libzstd did not consume the whole block');
      target.set(new Uint8Array(library.memory.buffer, output, producedBytes));
      return producedBytes!;
    },
    close() {
      library.free(structures);
      library.ZSTD_freeDCtx(context);
      if (--openCount === 0 && library.memory.buffer.byteLength > zstdIdleMemoryBytesMax) shared = undefined;
    },
  };
}
