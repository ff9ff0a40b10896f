// Finds contents and their digests in responses: raw, in hex or in base64.

import { hash } from 'node:crypto';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import type { Content } from './contents.js';

/** A secret is recognized by its first bytes. */
const prefixBytes = 6;
/** A long response is a download, which begins with a secret. */
const searchedBytesMax = 8192;

export class Secrets {
  /** By prefix: the fingerprints of the contents that have this secret. */
  readonly #owners = new Map<number, Set<string>>();

  add({ files, records = [], fingerprint }: Content): void {
    // Everybody knows the digests of no bytes.
    for (const bytes of [...Object.values(files), ...records].filter(({ length }) => length > 0)) {
      for (const secret of [bytes, Buffer.from(digestBlob(bytes).hash), hash('sha256', bytes, 'buffer')]) {
        this.#add(secret, fingerprint);
      }
    }
  }

  /** Adds the digest of a manifest or a tree. */
  addDigest(digest: string, { fingerprint, size }: Content): void {
    if (size > 0) this.#add(Buffer.from(digest.slice(-64), 'hex'), fingerprint);
  }

  /** Returns the fingerprint of a content that the response reveals, and that is not among the known ones. */
  revealedBy(response: Buffer, known: ReadonlySet<string>): string | undefined {
    const raw = response.subarray(0, searchedBytesMax);
    const text = raw.toString('latin1');
    const decoded = (pattern: RegExp, encoding: BufferEncoding) =>
      (text.match(pattern) ?? []).map((run) => Buffer.from(run, encoding));
    for (const bytes of [raw, ...decoded(/[0-9a-f]{12,}/g, 'hex'), ...decoded(/[\w+/-]{12,}/g, 'base64')]) {
      for (let at = 0; at + prefixBytes <= bytes.length; at++) {
        const owners = this.#owners.get(bytes.readUIntBE(at, prefixBytes));
        if (owners !== undefined && ![...owners].some((owner) => known.has(owner))) return [...owners][0];
      }
    }
    return undefined;
  }

  #add(secret: Buffer, fingerprint: string): void {
    const prefix = secret.readUIntBE(0, prefixBytes);
    this.#owners.set(prefix, (this.#owners.get(prefix) ?? new Set<string>()).add(fingerprint));
  }
}
