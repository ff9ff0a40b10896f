// Settings of a server as people write them, in flags and in files. What makes no sense is `invalid_argument`.

import { type GatewayName, gatewayNames } from '../../api/gateway/gateway-deps.js';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import { type Chunking, createCutter, defaultChunking } from '../../format/chunk/chunking.js';
import type { ListenAddress, PeerAddress, RaftConfig } from './config.js';

const addressPattern = /^(?:(?<face>[a-z]+)=)?(?:\[(?<ipv6>[0-9a-fA-F:.]+)\]|(?<host>[^:[\]=]+)):(?<port>\d{1,5})$/;

/** Reads `[face=]HOST:PORT`, with IPv6 as `[::1]:9000`. */
export function parseListenAddress(text: string): ListenAddress {
  const found = addressPattern.exec(text)?.groups;
  const face = found?.face ?? 'all';
  const host = found?.ipv6 ?? found?.host;
  const port = Number(found?.port);
  if (host === undefined || port > 65_535 || (face !== 'all' && face !== 'grpc' && face !== 'http')) {
    throw noSuch(text, 'address to listen on: expected HOST:PORT, [IPV6]:PORT, grpc=HOST:PORT or http=HOST:PORT');
  }
  return { face, host, port };
}

/** Length of fixed chunks when none is given. */
const fixedChunkBytes = 64 * 2 ** 20;

/** Reads `fastcdc` or `fixed`, optionally with a colon and the chunks' average or fixed length. */
export function parseChunking(text: string): Chunking {
  const found = /^(fastcdc|fixed)(?::(\d{1,15})(KiB|MiB|GiB)?)?$/.exec(text);
  if (found === null) throw noSuch(text, 'way to cut files: expected fastcdc, fastcdc:512KiB, fixed or fixed:64MiB');
  const [, kind, count, unit] = found;
  const bytes = count === undefined ? undefined : bytesOf(count, unit);
  const chunking: Chunking =
    kind === 'fixed'
      ? { kind, chunkBytes: bytes ?? fixedChunkBytes }
      : { ...defaultChunking, ...(bytes !== undefined && { averageBytes: bytes }) };
  createCutter(chunking);
  return chunking;
}

/** Reads a number of bytes, with a binary unit if need be: `512MiB`. */
export function parseBytes(text: string): number {
  const [, count, unit] = /^(\d{1,9})(KiB|MiB|GiB|TiB)?$/.exec(text) ?? [];
  if (count === undefined) throw noSuch(text, 'size: expected a number, or one like 512MiB');
  return bytesOf(count, unit);
}

const unitBytes = { '': 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 };

function bytesOf(count: string, unit = ''): number {
  return Number(count) * unitBytes[unit as keyof typeof unitBytes];
}

/** Reads an origin as browsers write it, or `*`. */
export function parseOrigin(text: string): string {
  const isWeb = /^https?:/i.test(text);
  const isOrigin = isWeb
    ? URL.canParse(text) && new URL(text).origin === text
    : /^(?:\*|null|[a-z][a-z0-9+.-]*:\/\/[^/?#@\s]+)$/.test(text);
  if (isOrigin) return text;
  throw noSuch(text, 'origin as browsers write it: expected https://HOST, https://HOST:PORT or *');
}

/** Reads names of gateways with commas between them, or `all`. */
export function parseGateways(text: string): GatewayName[] {
  if (text === 'all') return [...gatewayNames];
  return [...new Set(text.split(','))].map((name) => {
    const known = gatewayNames.find((each) => each === name);
    if (known !== undefined) return known;
    throw noSuch(name, `gateway: expected ${gatewayNames.join(', ')} or all`);
  });
}

export function parseNodeName(text: string): string {
  if (/^[\w.-]+$/.test(text)) return text;
  throw noSuch(text, 'name of a node');
}

export function parseZone(text: string): string {
  if (/^[\w.-]+$/.test(text) && text.length <= limits.nodeTextCharactersMax) return text;
  throw noSuch(text, 'name of a zone: letters, digits, "-", "_" and "."');
}

/** Reads `HOST:PORT`, with IPv6 as `[::1]:9100`. */
export function parsePeerAddress(text: string): PeerAddress {
  const { face, host, port } = parseListenAddress(text);
  if (face !== 'all') throw noSuch(text, 'HOST:PORT');
  return { host, port };
}

/** Reads `NAME=HOST:PORT,…`. */
export function parseInitialMembers(text: string): RaftConfig['founders'] {
  const founders = text.split(',').map((one) => {
    const [name = '', address = ''] = one.split('=');
    parsePeerAddress(address);
    return { name: parseNodeName(name), address };
  });
  if (new Set(founders.map(({ name }) => name)).size < founders.length) {
    throw new CairnError('invalid_argument', 'a node is among the peers twice');
  }
  return founders;
}

function noSuch(text: string, what: string): CairnError {
  return new CairnError('invalid_argument', `${JSON.stringify(text)} is no ${what}`);
}
