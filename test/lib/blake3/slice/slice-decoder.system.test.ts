// Slices against Bao's published vectors.

import { readFileSync } from 'node:fs';
import { expect, it } from 'vitest';
import { hashHex } from '../../../../src/base/digest.js';
import { digestBlob } from '../../../../src/lib/blake3/hasher.js';
import { openSlice, parentsOf, sliceOf } from '../../../support/content/slices.js';
import { describeShared } from '../../../support/runner/shared.js';

interface Vectors {
  readonly encode: readonly { readonly input_len: number; readonly encoded_blake3: string }[];
  readonly outboard: readonly { readonly input_len: number; readonly encoded_blake3: string }[];
  readonly slice: readonly {
    readonly input_len: number;
    readonly bao_hash: string;
    readonly slices: readonly {
      readonly start: number;
      readonly len: number;
      readonly output_blake3: string;
      readonly corruptions: readonly number[];
    }[];
  }[];
}

describeShared('the published vectors of Bao', 'vectors/bao.json', (path) => {
  const vectors: Vectors = JSON.parse(readFileSync(path, 'utf8'));
  /** 32-bit numbers that count up from 1. */
  const inputOf = (length: number) =>
    new Uint8Array(Uint32Array.from({ length: Math.ceil(length / 4) }, (_, i) => i + 1).buffer, 0, length);
  const hexOf = (bytes: Uint8Array) => hashHex(digestBlob(bytes).hash);

  it.each(vectors.encode)('has the same encoding of $input_len bytes', async ({ input_len, encoded_blake3 }) => {
    expect(hexOf(await sliceOf(inputOf(input_len), { start: 0 }, 1024))).toBe(encoded_blake3);
  });

  it.each(vectors.outboard)('has the same outboard of $input_len bytes', async ({ input_len, encoded_blake3 }) => {
    const head = new Uint8Array(BigUint64Array.of(BigInt(input_len)).buffer);
    expect(hexOf(Buffer.concat([head, await parentsOf(inputOf(input_len), 1024)]))).toBe(encoded_blake3);
  });

  it.each(vectors.slice)('has the same slices of $input_len bytes', async ({ input_len, bao_hash, slices }) => {
    const blob = inputOf(input_len);
    const { hash } = digestBlob(blob);
    expect(hashHex(hash)).toBe(bao_hash);
    for (const { start, len, output_blake3, corruptions } of slices) {
      const wanted = { start, end: start + len };
      const slice = await sliceOf(blob, wanted, 1024);
      expect(hexOf(slice)).toBe(output_blake3);
      const opened = openSlice([slice], hash, wanted, 1024);
      expect(opened).toEqual({ proven: blob.subarray(start, start + len), failure: undefined });
      for (const at of corruptions) {
        const damaged = new Uint8Array(slice);
        damaged[at]! ^= 1;
        expect(openSlice([damaged], hash, wanted, 1024).failure).toMatchObject({ code: 'corrupt' });
      }
    }
  });
});
