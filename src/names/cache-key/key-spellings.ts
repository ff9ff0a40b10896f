// Build tools print their keys in other forms than they send them. These are the keys that a printed one may stand for.

import { type CacheKeyName, keyNamed, nameOfKey } from './cache-key.js';

/** Bazel prints `HASH/SIZE`, or the hash alone. sccache prints such a hash too. */
const actionDigest = /^([0-9a-f]{64})(\/\d+)?$/;
/** ccache prints 20 bytes: in hex, or in older versions two bytes in hex and the rest in base32hex. */
const ccacheKey = /^(?:[0-9a-f]{40}|[0-9a-f]{4}[0-9a-v]{29})$/;

/** The key itself comes first, unless no tool could have stored it. */
export function keySpellings({ namespace, key }: CacheKeyName): CacheKeyName[] {
  const hex = actionDigest.exec(key)?.[1];
  if (namespace.startsWith('bazel/')) return [{ namespace, key: hex === undefined ? key : `ac/${hex}` }];
  if (!namespace.startsWith('http/')) return [{ namespace, key }];
  const keys = [key];
  if (hex !== undefined) keys.push(`ac/${hex}`, `${hex[0]}/${hex[1]}/${hex[2]}/${hex}`, `${hex}-a`);
  // The layouts `subdirs` and `bazel`. The second repeats the start of the key, to reach the length of a SHA-256.
  if (ccacheKey.test(key))
    keys.push(`${key.slice(0, 2)}/${key.slice(2)}`, `ac/${ccacheHex(key).repeat(2).slice(0, 64)}`);
  // See `asKeyOf`.
  return keys.map((each) => keyNamed({ namespace, key: each }, nameOfKey({ namespace, key: each })));
}

function ccacheHex(key: string): string {
  if (key.length === 40) return key;
  const bits = [...key.slice(4)].reduce((sum, digit) => (sum << 5n) | BigInt(Number.parseInt(digit, 32)), 0n);
  // The last bit is padding.
  return key.slice(0, 4) + (bits >> 1n).toString(16).padStart(36, '0');
}
