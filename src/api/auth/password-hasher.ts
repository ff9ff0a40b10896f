// Passwords as scrypt hashes (RFC 7914), in text that names its own cost:
//   $scrypt$ln=15,r=8,p=3$SALT$HASH      salt and hash in base64 without padding
// One hash takes 32 MiB and a good part of a second of one thread, so few run at once, few wait, and the rest are refused.

import { type ScryptOptions, scrypt, timingSafeEqual } from 'node:crypto';
import { Semaphore } from '../../base/async/semaphore.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { Random } from '../../base/random.js';

/** Cost as RFC 7914 names it: 2^logN blocks of 128 r bytes, p times. */
export interface PasswordCost {
  readonly logN: number;
  readonly r: number;
  readonly p: number;
}

/** One of the settings that OWASP's cheat sheet on password storage calls equally strong; it takes 32 MiB. */
export const passwordCost: PasswordCost = { logN: 15, r: 8, p: 3 };

const saltBytes = 16;
const hashBytes = 32;
const hashPattern = /^\$scrypt\$ln=(?<logN>\d{1,2}),r=(?<r>\d{1,2}),p=(?<p>\d{1,2})\$(?<salt>[^$]+)\$(?<hash>[^$]+)$/;

export class PasswordHasher {
  readonly #random: Random;
  readonly #cost: PasswordCost;
  readonly #hashing = new Semaphore(limits.passwordHashesConcurrencyMax);
  /** The hash that a password for an unknown account is compared with. */
  readonly #nobody: string;

  constructor({ random, cost }: { readonly random: Random; readonly cost: PasswordCost }) {
    this.#random = random;
    this.#cost = cost;
    this.#nobody = encode(cost, random.bytes(saltBytes), random.bytes(hashBytes));
  }

  /** `overloaded` when too many wait already. */
  async hash(password: string): Promise<string> {
    const salt = this.#random.bytes(saltBytes);
    return encode(this.#cost, salt, await this.#derive(password, salt, this.#cost));
  }

  /** Without a hash, as for an unknown account, it takes as long and answers false. `overloaded` when too many wait already. */
  async verify(password: string, hash: string | undefined): Promise<boolean> {
    const { cost, salt, expected } = decode(hash ?? this.#nobody);
    const derived = await this.#derive(password, salt, cost);
    return timingSafeEqual(derived, expected) && hash !== undefined;
  }

  async #derive(password: string, salt: Uint8Array, { logN, r, p }: PasswordCost): Promise<Buffer> {
    if (this.#hashing.waitingCount >= limits.passwordHashesWaitingCountMax) {
      throw new CairnError('overloaded', 'too many concurrent logins');
    }
    const N = 2 ** logN;
    // Node counts a little more memory than the blocks themselves.
    return this.#hashing.run(() => deriveKey(password, salt, { N, r, p, maxmem: 128 * r * (N + p) + 1024 * 1024 }));
  }
}

function deriveKey(password: string, salt: Uint8Array, options: ScryptOptions): Promise<Buffer> {
  return new Promise((resolve, reject) => {
    // Composed and decomposed Unicode letters are the same password.
    scrypt(password.normalize('NFC'), salt, hashBytes, options, (error, key) => {
      if (error === null) resolve(key);
      else reject(error);
    });
  });
}

function encode({ logN, r, p }: PasswordCost, salt: Uint8Array, hash: Uint8Array): string {
  return `$scrypt$ln=${logN},r=${r},p=${p}$${base64(salt)}$${base64(hash)}`;
}

/** `corrupt` for text that `encode` did not make. */
function decode(text: string): { cost: PasswordCost; salt: Uint8Array; expected: Uint8Array } {
  const found = hashPattern.exec(text)?.groups;
  const expected = Buffer.from(found?.hash ?? '', 'base64');
  if (found === undefined || expected.length !== hashBytes) {
    throw new CairnError('corrupt', 'the hash of a password cannot be read');
  }
  const cost = { logN: Number(found.logN), r: Number(found.r), p: Number(found.p) };
  return { cost, salt: Buffer.from(found.salt!, 'base64'), expected };
}

function base64(bytes: Uint8Array): string {
  return Buffer.from(bytes).toString('base64').replace(/=+$/, '');
}
