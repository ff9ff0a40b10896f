// Synchronous loading of WebAssembly, which is missing from the types of Node 20.

declare const WebAssembly: {
  Module: new (code: Uint8Array) => object;
  Instance: new (module: object, imports: object) => { readonly exports: object };
};

export function compileWasm(code: Uint8Array): object {
  return new WebAssembly.Module(code);
}

export function instantiateWasm(module: object, imports: object): { readonly exports: object } {
  return new WebAssembly.Instance(module, imports);
}
