// Assembles WebAssembly modules from instructions. Each has one function, exported as `f`, and one memory, exported as `m`.

import { assert } from './errors.js';

interface WasmFunction {
  /** Parameters and result are i32. */
  readonly parameterCount: number;
  readonly resultCount: 0 | 1;
  /** Memory size, in pages of 64 KiB. */
  readonly pageCount: number;
  /** Locals and instructions. */
  readonly body: readonly number[];
}

/** The subset of the WebAssembly API used here, which Node's types lack. */
interface WasmApi {
  readonly Module: new (code: Uint8Array) => object;
  readonly Instance: new (module: object, imports: object) => { readonly exports: unknown };
  readonly instantiate: (code: Uint8Array) => Promise<{ readonly instance: { readonly exports: unknown } }>;
}

const wasm = (globalThis as { readonly WebAssembly?: WasmApi }).WebAssembly;

export const hasWasm = wasm !== undefined;

export interface WasmInstance<Function> {
  readonly f: Function;
  readonly m: { readonly buffer: ArrayBuffer };
}

/** For small modules only: many browsers refuse to compile more than 4 KiB synchronously. */
export function instantiateNow<Function>(wanted: WasmFunction): WasmInstance<Function> {
  return exportsOf(assembled(wanted)) as WasmInstance<Function>;
}

/** Compiles and instantiates any module synchronously. */
export function exportsOf(code: Uint8Array, imports: object = {}): unknown {
  assert(wasm !== undefined, 'WebAssembly is available');
  return new wasm.Instance(new wasm.Module(code), imports).exports;
}

export async function instantiate<Function>(wanted: WasmFunction): Promise<WasmInstance<Function>> {
  assert(wasm !== undefined, 'WebAssembly is available');
  return (await wasm.instantiate(assembled(wanted))).instance.exports as WasmInstance<Function>;
}

function assembled({ parameterCount, resultCount, pageCount, body }: WasmFunction): Uint8Array {
  const i32 = 0x7f;
  const type = [
    0x60,
    parameterCount,
    ...Array<number>(parameterCount).fill(i32),
    resultCount,
    ...[i32].slice(1 - resultCount),
  ];
  return new Uint8Array([
    ...[0x00, 0x61, 0x73, 0x6d, 0x01, 0x00, 0x00, 0x00], // \0asm, version 1
    ...section(1, [1, ...type]),
    ...section(3, [1, 0]), // one function, of that type
    ...section(5, [1, 0, pageCount]), // one memory, with no limit
    ...section(7, [2, 1, 0x6d, 2, 0, 1, 0x66, 0, 0]), // exports: memory m, function f
    ...section(10, [1, ...lengthed(body)]), // one body
  ]);
}

function section(id: number, content: readonly number[]): number[] {
  return [id, ...lengthed(content)];
}

function lengthed(bytes: readonly number[]): number[] {
  return [...unsignedLeb(bytes.length), ...bytes];
}

/** Encodes a number below 2³² as LEB128, WebAssembly's integer encoding. */
export function unsignedLeb(value: number): number[] {
  return value < 128 ? [value] : [(value & 127) | 128, ...unsignedLeb(value >>> 7)];
}
