// The CRCs that have no native code. A server loads this file when a writer first needs one, and the bundle has only these two.

export { createCRC32, createCRC64 } from 'hash-wasm';
