// Parsers for server settings in flags and configuration files. They throw `invalid_argument` for invalid text.

import { type GatewayName, gatewayNames } from '../../api/gateway/gateway-deps.js';
import { CairnError } from '../../base/errors.js';
import { clusterLimits } from '../../base/limits/cluster.js';
import { type Chunking, createCutter, defaultChunking } from '../../format/chunk/chunking.js';
import type { ListenAddress, PeerAddress, Protocol, RaftConfig } from './config.js';

const addressPattern =
  /^(?:(?<protocol>all|grpc|http|s3)=)?(?:\[(?<ipv6>[0-9a-fA-F:.]+)\]|(?<host>[^:[\]=]+)):(?<port>\d{1,5})$/;

/** Parses `[protocol=]HOST:PORT`, with IPv6 as `[::1]:9000`. */
export function parseListenAddress(text: string): ListenAddress {
  const found = addressPattern.exec(text)?.groups;
  const protocol = (found?.protocol ?? 'all') as Protocol;
  const host = found?.ipv6 ?? found?.host;
  const port = Number(found?.port);
  if (host === undefined || port > 65_535) {
    throw invalidSetting(
      text,
      'listen address: expected HOST:PORT, [IPV6]:PORT, grpc=HOST:PORT, http=HOST:PORT or s3=HOST:PORT',
    );
  }
  return { protocol, host, port };
}

/** The default size of fixed chunks. */
const fixedChunkBytes = 64 * 2 ** 20;

/** Parses `fastcdc` or `fixed`, optionally followed by a colon and the average or fixed chunk size. */
export function parseChunking(text: string): Chunking {
  const found = /^(fastcdc|fixed)(?::(\d{1,15})(KiB|MiB|GiB)?)?$/.exec(text);
  if (found === null)
    throw invalidSetting(text, 'chunking method: expected fastcdc, fastcdc:512KiB, fixed or fixed:64MiB');
  const [, kind, count, unit] = found;
  const bytes = count === undefined ? undefined : bytesOf(count, unit);
  const chunking: Chunking =
    kind === 'fixed'
      ? { kind, chunkBytes: bytes ?? fixedChunkBytes }
      : { ...defaultChunking, ...(bytes !== undefined && { averageBytes: bytes }) };
  createCutter(chunking);
  return chunking;
}

/** Parses a number of bytes with an optional binary unit, such as `512MiB`. */
export function parseBytes(text: string): number {
  const [, count, unit] = /^(\d{1,9}|\d{1,15}$)(KiB|MiB|GiB|TiB)?$/.exec(text) ?? [];
  if (count === undefined)
    throw invalidSetting(text, 'size: expected a number of bytes with an optional unit, such as 512MiB');
  return bytesOf(count, unit);
}

const unitBytes = { '': 1, KiB: 2 ** 10, MiB: 2 ** 20, GiB: 2 ** 30, TiB: 2 ** 40 };

function bytesOf(count: string, unit = ''): number {
  return Number(count) * unitBytes[unit as keyof typeof unitBytes];
}

/** Parses an origin in the form that browsers send, or `*`. */
export function parseOrigin(text: string): string {
  const isWeb = /^https?:/i.test(text);
  const isOrigin = isWeb
    ? URL.canParse(text) && new URL(text).origin === text
    : /^(?:\*|null|[a-z][a-z0-9+.-]*:\/\/[^/?#@\s]+)$/.test(text);
  if (isOrigin) return text;
  throw invalidSetting(text, 'origin: expected https://HOST, https://HOST:PORT or *');
}

/** Parses a comma-separated list of gateways, or `all`. */
export function parseGateways(text: string): GatewayName[] {
  if (text === 'all') return [...gatewayNames];
  return [...new Set(text.split(','))].map((name) => {
    const known = gatewayNames.find((each) => each === name);
    if (known !== undefined) return known;
    throw invalidSetting(name, `gateway: expected ${gatewayNames.join(', ')} or all`);
  });
}

export function parseNodeName(text: string): string {
  if (/^[\w.-]+$/.test(text)) return text;
  throw invalidSetting(text, 'node name: expected letters, digits, "-", "_" and "."');
}

export function parseZone(text: string): string {
  if (/^[\w.-]+$/.test(text) && text.length <= clusterLimits.nodeTextCharactersMax) return text;
  throw invalidSetting(text, 'zone name: expected letters, digits, "-", "_" and "."');
}

/** Parses `HOST:PORT`, with IPv6 as `[::1]:9100`. */
export function parsePeerAddress(text: string): PeerAddress {
  const { protocol, host, port } = parseListenAddress(text);
  if (protocol !== 'all') throw invalidSetting(text, 'peer address: expected HOST:PORT');
  return { host, port };
}

/** Parses `NAME=HOST:PORT,…`. */
export function parseInitialMembers(text: string): RaftConfig['initialMembers'] {
  const initialMembers = text.split(',').map((one) => {
    const [name = '', address = ''] = one.split('=');
    parsePeerAddress(address);
    return { name: parseNodeName(name), address };
  });
  if (new Set(initialMembers.map(({ name }) => name)).size < initialMembers.length) {
    throw new CairnError('invalid_argument', 'the list of peers names a node twice');
  }
  return initialMembers;
}

function invalidSetting(text: string, what: string): CairnError {
  return new CairnError('invalid_argument', `${JSON.stringify(text)} is not a valid ${what}`);
}
