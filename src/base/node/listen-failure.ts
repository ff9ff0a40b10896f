// Explains why the server cannot listen on an address, and suggests a fix.

import { CairnError } from '../errors.js';
import { systemCode } from './system-error.js';

interface Address {
  readonly host: string;
  readonly port: number;
}

/** Messages by system error code. `flag` is the option that set the address. */
const reasons: Readonly<Record<string, (address: Address, flag: string) => string>> = {
  EADDRINUSE: ({ host, port }, flag) =>
    `port ${port} on ${host} is already in use: stop the other server, or choose another port, for example ${flag} ${host.includes(':') ? `[${host}]` : host}:${port + (port < 65_535 ? 1 : -1)}`,
  EACCES: ({ port }, flag) => `only root may listen on port ${port}: choose a port from 1024 up with ${flag}`,
  EADDRNOTAVAIL: ({ host }, flag) => `${host} is not an address of this machine: set a local address with ${flag}`,
  ENOTFOUND: ({ host }, flag) => `cannot resolve ${host}: set a local address with ${flag}`,
};

/** Returns an `unavailable` error. */
export function listenFailure(cause: unknown, address: Address, flag: '--listen' | '--peer-listen'): CairnError {
  const message =
    reasons[systemCode(cause) ?? '']?.(address, flag) ??
    `cannot listen on ${address.host} port ${address.port}: ${(cause as Error).message}`;
  return new CairnError('unavailable', message, { cause });
}
