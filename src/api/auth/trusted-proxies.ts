// Finds the client of a request that reverse proxies have forwarded. Each proxy appends the address of its own peer to
// `X-Forwarded-For`, and the client chooses all before that. So the client is the last entry that is no trusted proxy.

import { isIP } from 'node:net';
import ipaddr from 'ipaddr.js';
import { CairnError } from '../../base/errors.js';
import { boundedMap } from '../../base/memory/bounded-map.js';

/** The parsed addresses of `X-Forwarded-For` that a thread remembers. */
const forwardedAddressesCountMax = 4096;

interface Hop {
  readonly address: string;
  readonly isTrusted: boolean;
}

/** Returns the address or the range in CIDR notation. Throws `invalid_argument`. */
export function parseProxyRange(text: string): string {
  const [, ip = '', bits] = /^([^/%]+)(?:\/(\d+))?$/.exec(text) ?? [];
  const address = isIP(ip) === 0 ? undefined : ipaddr.process(ip);
  const range = `${address}/${bits ?? (address?.kind() === 'ipv4' ? 32 : 128)}`;
  if (!ipaddr.isValidCIDR(range)) {
    throw new CairnError('invalid_argument', 'expected an IP address or a range, such as 127.0.0.1 or 10.0.0.0/24');
  }
  if (Number(bits) === 0)
    throw new CairnError('invalid_argument', 'this range would let every client choose its address');
  return range;
}

/** The headers by which a proxy shows that it has forwarded a request. */
export const proxyHeaders = ['x-forwarded-for', 'x-forwarded-host', 'x-forwarded-proto', 'x-real-ip', 'forwarded'];

export class TrustedProxies {
  readonly #ranges: readonly ReturnType<typeof ipaddr.parseCIDR>[];
  /** Saves parsing the same addresses for each request. */
  readonly #hops = boundedMap<string, Hop>(forwardedAddressesCountMax);

  /** Takes the results of `parseProxyRange`. */
  constructor(ranges: readonly string[]) {
    this.#ranges = ranges.map((range) => ipaddr.parseCIDR(range));
  }

  /** A malformed entry ends the search, at the proxy that sent it. */
  clientAddress(peerAddress: string, forwardedFor: string): string {
    let hop = this.#ranges.length > 0 ? this.#hopOf(peerAddress) : undefined;
    if (!hop?.isTrusted) return peerAddress;
    for (const entry of forwardedFor.split(',').reverse()) {
      const earlier: Hop | undefined = hop.isTrusted ? this.#hopOf(entry.trim()) : undefined;
      if (earlier === undefined) break;
      hop = earlier;
    }
    return hop.address;
  }

  /** Some proxies add the port. */
  #hopOf(text: string): Hop | undefined {
    const ip = text.replace(/^\[(.*)\](?::\d+)?$|^([\d.]+):\d+$/, '$1$2');
    const known = this.#hops.get(ip);
    if (known !== undefined || isIP(ip) === 0 || !ipaddr.isValid(ip)) return known;
    const parsed = ipaddr.process(ip);
    const isTrusted = this.#ranges.some((range) => range[0].kind() === parsed.kind() && parsed.match(range));
    const hop = { address: parsed.toString(), isTrusted };
    this.#hops.set(ip, hop);
    return hop;
  }
}
