// The checksums that a writer can state for its bytes. Amazon's names are `x-amz-checksum-NAME` in a header and `ChecksumNAME` in XML.
// A value is in base64, and a CRC is big-endian.

import { createHash } from 'node:crypto';
import { CairnError } from '../../base/errors.js';
import { crc32, nativeCrc32c } from '../../base/node/crc32.js';
import { S3Error } from './s3-error.js';

export interface Checksum {
  update(bytes: Uint8Array): unknown;
  /** The last call. */
  digest(): Buffer;
}

/** By algorithm. */
export type Checksums = Record<string, string>;

export const checksumPrefix = 'x-amz-checksum-';

const algorithms: Record<string, () => Checksum | Promise<Checksum>> = {
  crc32: () => crcOf(crc32),
  crc32c: nativeCrc32c ? crcOf.bind(undefined, nativeCrc32c) : inWasm('crc32c'),
  crc64nvme: inWasm('crc64nvme'),
  md5: () => createHash('md5'),
  sha1: () => createHash('sha1'),
  sha256: () => createHash('sha256'),
  sha512: () => createHash('sha512'),
};

export const headerOfAlgorithm = new Map(Object.keys(algorithms).map((name) => [name, checksumPrefix + name]));
const algorithmByHeader = new Map(headerOfAlgorithm.entries().map(([name, header]) => [header, name]));

/** Returns the algorithm's name in lowercase. Throws `unimplemented`, since an unknown checksum must not pass unchecked. */
export function knownAlgorithm(name: string): string {
  if (Object.hasOwn(algorithms, name.toLowerCase())) return name.toLowerCase();
  const known = Object.keys(algorithms).join(', ');
  throw new CairnError(
    'unimplemented',
    `Cairn cannot verify the checksum ${JSON.stringify(name)}: use one of ${known}`,
  );
}

export function createChecksum(algorithm: string): Checksum | Promise<Checksum> {
  return algorithms[algorithm]!();
}

export async function checksumOf(
  algorithm: string,
  pieces: AsyncIterable<Uint8Array> | Iterable<Uint8Array>,
): Promise<string> {
  const checksum = await createChecksum(algorithm);
  for await (const piece of pieces) checksum.update(piece);
  return checksum.digest().toString('base64');
}

/** The checksums among a request's `x-amz-` headers. */
export function checksumsIn(headers: ReadonlyMap<string, string>): Checksums {
  const checksums: Checksums = {};
  headers.forEach((value, name) => {
    const algorithm = algorithmByHeader.get(name);
    if (algorithm !== undefined) checksums[algorithm] = value;
    else if (name.startsWith(checksumPrefix) && !/-(algorithm|mode|type)$/.test(name))
      checksums[knownAlgorithm(name.slice(checksumPrefix.length))] = value;
  });
  return checksums;
}

export function wrongChecksum(algorithm: string, stated: string, actual: string): S3Error {
  const message = `the request states the ${algorithm} ${JSON.stringify(stated)}, but the content has ${actual}`;
  return new S3Error('BadDigest', message);
}

function crcOf(crc: (bytes: Uint8Array, before: number) => number): Checksum {
  let value = 0;
  return {
    update(bytes) {
      if (bytes.length > 0) value = crc(bytes, value);
    },
    digest() {
      const bytes = Buffer.alloc(4);
      bytes.writeUInt32BE(value);
      return bytes;
    },
  };
}

function inWasm(algorithm: 'crc32c' | 'crc64nvme'): () => Promise<Checksum> {
  let loaded: Promise<() => Checksum> | undefined;
  return async () => {
    loaded ??= import('./wasm-crc.js').then(({ loadCrc }) => loadCrc(algorithm));
    return (await loaded)();
  };
}
