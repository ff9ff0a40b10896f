// Translates the flags of a tier, and refuses those that a tier cannot honour.

import { CairnError } from '../../base/errors.js';
import { addressOf } from '../../client/transport/address.js';
import type { ServerConfig } from '../../server/config/config.js';
import { parseGateways } from '../../server/config/parse-settings.js';

export interface UpstreamFlags {
  upstream?: readonly string[];
  upstreamTokenFile?: string;
  upstreamCa?: string;
}

interface OtherFlags extends Partial<Pick<ServerConfig, 'meta' | 'workers'>> {
  readonly store?: unknown;
  readonly keep?: unknown;
  readonly whenFull?: unknown;
  readonly maxBlobSize?: unknown;
  readonly allowRegistration?: unknown;
  readonly publicBlobs?: unknown;
  readonly oidc?: unknown;
  readonly requireAccounts?: unknown;
  readonly tlsClientAccount?: unknown;
  readonly maxSize?: number;
  readonly gateway?: ServerConfig['gateways'];
}

const defaultBytesMax = 10 * 2 ** 30;

/** Parses a comma-separated list of URLs. */
export function parseUpstream(text: string): string[] {
  return text.split(',').map((url) => {
    if (!url.includes('://'))
      throw new CairnError('invalid_argument', 'expected http://HOST:PORT or https://HOST:PORT');
    const { origin, prefix } = addressOf(url);
    return origin + prefix;
  });
}

/** The settings that `--upstream` implies; none without it. */
export function upstreamSettings(flags: UpstreamFlags & OtherFlags, env: NodeJS.ProcessEnv): Partial<ServerConfig> {
  const { upstream: urls, upstreamTokenFile: tokenFile, upstreamCa: caFile, gateway = [] } = flags;
  if (urls === undefined) {
    if (tokenFile === undefined && caFile === undefined) return {};
    throw new CairnError('invalid_argument', '--upstream-token-file and --upstream-ca need --upstream');
  }
  const isAll = parseGateways('all').every((name) => gateway.includes(name));
  const conflicts: readonly (readonly [isGiven: boolean, flag: string, reason: string])[] = [
    [flags.store !== undefined, '--store', 'a tier stores its blobs upstream'],
    [(flags.meta ?? 'level') !== 'level', '--meta', 'a tier is not a node of a cluster'],
    [flags.keep !== undefined, '--keep', 'the upstream grants the leases'],
    [flags.whenFull !== undefined, '--when-full', 'a tier can always evict its copies'],
    [flags.maxBlobSize !== undefined, '--max-blob-size', 'the upstream decides what is stored'],
    [flags.allowRegistration !== undefined, '--allow-registration', 'the upstream has the accounts'],
    [flags.publicBlobs === true, '--public-blobs', 'the upstream decides what is public'],
    [flags.oidc !== undefined, '--oidc', 'the upstream checks the tokens'],
    [flags.tlsClientAccount !== undefined, '--tls-client-account', 'the upstream has the accounts'],
    [flags.requireAccounts === true, '--require-accounts', 'the upstream has the accounts'],
    [(flags.workers ?? 0) > 0, '--workers', 'a tier runs on one thread'],
    [!isAll && gateway.includes('lfs'), '--gateway lfs', 'a tier serves only caches, so point git-lfs at the upstream'],
  ];
  for (const [isGiven, flag, reason] of conflicts) {
    if (isGiven) throw new CairnError('invalid_argument', `--upstream cannot be combined with ${flag}: ${reason}`);
  }
  return {
    upstream: { urls, tokenFile, caFile, token: env.CAIRN_UPSTREAM_TOKEN || undefined },
    // The upstream grants the leases, so no copy needs one.
    cache: { bytesMax: flags.maxSize ?? defaultBytesMax, keepSeconds: 1, whenFull: 'evict' },
    gateways: isAll ? [] : gateway,
    workers: 0,
  };
}
