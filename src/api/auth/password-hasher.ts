// Hashes passwords with scrypt (RFC 7914). The encoded hash includes its cost parameters:
//   $scrypt$ln=15,r=8,p=3$SALT$HASH      salt and hash in base64 without padding
// One hash takes 32 MiB and a large fraction of a second, so both the concurrency and the queue are limited.

import { type ScryptOptions, scrypt, timingSafeEqual } from 'node:crypto';
import { Semaphore } from '../../base/async/semaphore.js';
import { CairnError } from '../../base/errors.js';
import type { Random } from '../../base/random.js';

/** Concurrent password hashes (32 MiB each), and queued ones. Further logins are refused. */
export const passwordHashesConcurrencyMax = 2;
export const passwordHashesWaitingCountMax = 64;

/** The cost parameters of RFC 7914: 2^logN blocks of 128 r bytes, p times. */
export interface PasswordCost {
  readonly logN: number;
  readonly r: number;
  readonly p: number;
}

/** One of the equivalent settings in OWASP's Password Storage Cheat Sheet. It uses 32 MiB. */
export const passwordCost: PasswordCost = { logN: 15, r: 8, p: 3 };

const saltBytes = 16;
const hashBytes = 32;
const hashPattern = /^\$scrypt\$ln=(?<logN>\d{1,2}),r=(?<r>\d{1,2}),p=(?<p>\d{1,2})\$(?<salt>[^$]+)\$(?<hash>[^$]+)$/;

export class PasswordHasher {
  readonly #random: Random;
  readonly #cost: PasswordCost;
  readonly #hashing = new Semaphore(passwordHashesConcurrencyMax);
  /** Compared against when the account is unknown, so that the timing is the same. */
  readonly #dummyHash: string;

  constructor({ random, cost }: { readonly random: Random; readonly cost: PasswordCost }) {
    this.#random = random;
    this.#cost = cost;
    this.#dummyHash = encode(cost, random.bytes(saltBytes), random.bytes(hashBytes));
  }

  /** Throws `overloaded` if the queue is full. */
  async hash(password: string): Promise<string> {
    const salt = this.#random.bytes(saltBytes);
    return encode(this.#cost, salt, await this.#derive(password, salt, this.#cost));
  }

  /** Without a hash, takes as long and returns false. Throws `overloaded` if the queue is full. */
  async verify(password: string, hash: string | undefined): Promise<boolean> {
    const { cost, salt, expected } = decode(hash ?? this.#dummyHash);
    const derived = await this.#derive(password, salt, cost);
    return timingSafeEqual(derived, expected) && hash !== undefined;
  }

  async #derive(password: string, salt: Uint8Array, { logN, r, p }: PasswordCost): Promise<Buffer> {
    if (this.#hashing.waitingCount >= passwordHashesWaitingCountMax) {
      throw new CairnError('overloaded', 'too many concurrent logins');
    }
    const N = 2 ** logN;
    // Node requires slightly more memory than the blocks themselves.
    return this.#hashing.run(() => deriveKey(password, salt, { N, r, p, maxmem: 128 * r * (N + p) + 1024 * 1024 }));
  }
}

function deriveKey(password: string, salt: Uint8Array, options: ScryptOptions): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    // Normalize, so that composed and decomposed Unicode forms are the same password.
    scrypt(password.normalize('NFC'), salt, hashBytes, options, (error, key) => {
      if (error === null) resolve(key);
      else reject(error);
    });
  });
}

function encode({ logN, r, p }: PasswordCost, salt: Uint8Array, hash: Uint8Array): string {
  return `$scrypt$ln=${logN},r=${r},p=${p}$${base64(salt)}$${base64(hash)}`;
}

function decode(text: string): { cost: PasswordCost; salt: Uint8Array; expected: Uint8Array } {
  const found = hashPattern.exec(text)?.groups;
  const expected = Buffer.from(found?.hash ?? '', 'base64');
  if (found === undefined || expected.length !== hashBytes) {
    throw new CairnError('corrupt', 'a stored password hash is unreadable');
  }
  const cost = { logN: Number(found.logN), r: Number(found.r), p: Number(found.p) };
  return { cost, salt: Buffer.from(found.salt!, 'base64'), expected };
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64').replace(/=+$/, '');
}
