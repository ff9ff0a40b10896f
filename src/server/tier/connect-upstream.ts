// Connects a starting tier to its upstream, and refuses the configurations that cannot work. It writes nothing.

import { readFile } from 'node:fs/promises';
import { hostname, networkInterfaces } from 'node:os';
import { placeholderToken } from '../../api/auth/credentials.js';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { isLoopback } from '../../base/network/loopback.js';
import { systemRandom } from '../../base/random.js';
import { decodeText } from '../../base/text/decode-text.js';
import type { UpstreamInfo } from '../../client/services/tier-client.js';
import { addressOf } from '../../client/transport/address.js';
import { hasUnknownAuthority } from '../../client/transport/connection-failure.js';
import { Upstream, UpstreamAway, UpstreamUnusable } from '../../tier/upstream.js';
import { refuseOldUpstream } from '../backend/release-gate.js';
import type { ServerConfig, UpstreamConfig } from '../config/config.js';
import { exposureOf } from '../config/exposure.js';
import { loadAuthorities } from '../config/load-certificates.js';
import type { TierState } from './tier-file.js';

export interface ConnectUpstreamDeps {
  readonly config: ServerConfig & { readonly upstream: UpstreamConfig };
  readonly id: string;
  readonly clock: Clock;
  /** From the last run. */
  readonly saved: TierState | undefined;
}

export async function connectUpstream({ config, id, clock, saved }: ConnectUpstreamDeps): Promise<Upstream> {
  const { urls, token, tokenFile, caFile } = config.upstream;
  for (const url of urls) refuseOwnAddress(config, url);
  const ca = caFile === undefined ? undefined : loadAuthorities(caFile);
  let presented = token;
  const credentials = async () => {
    if (tokenFile !== undefined) presented = await readToken(tokenFile);
    return { ca, token: presented };
  };
  await credentials();
  const isSameAddress = saved?.urls.some((url) => urls.includes(url)) === true;
  let accepted = isSameAddress ? saved?.contact.info : undefined;
  const accept = (info: UpstreamInfo) => {
    refuseLostAccounts(config, accepted, info);
    refuseExposure(config, info);
    refuseMissingToken(presented, info);
    accepted = info;
  };
  const checkRelease = (url: string) => refuseOldUpstream({ clock, random: systemRandom }, url, { ca });
  const upstream = await Upstream.open(
    { urls, id, clock, credentials, accept, checkRelease },
    isSameAddress && saved?.refusal === undefined ? saved?.contact : undefined,
  ).catch((error: unknown) => {
    if (!(error instanceof UpstreamAway)) throw error;
    const failure = error.cause as Error;
    // The client's advice names the flags of other commands.
    const cause = hasUnknownAuthority(failure)
      ? `the certificate of ${urls.join(' or ')} is signed by an unknown CA: pass the CA bundle with --upstream-ca`
      : failure.message;
    const message =
      isSameAddress && saved?.refusal !== undefined
        ? `at the last contact, ${saved.refusal}, so the tier must reach its upstream to start: ${cause}`
        : `a tier must reach its upstream at its first start: ${cause}`;
    throw new CairnError('unavailable', message, { cause: error });
  });
  try {
    const { info } = upstream.contact;
    accept(info);
    refuseMissingGateways(config, info);
    // An upstream that was rebuilt at the same address has a new id too, and must not need an operator at each tier.
    if (saved !== undefined && !isSameAddress && saved.contact.info.clusterId !== info.clusterId) {
      throw new UpstreamUnusable(
        `${config.data} has copies from another upstream, ${saved.urls.join(',')}: pass a new directory to --data, or delete this one`,
      );
    }
    return upstream;
  } catch (error) {
    upstream.close();
    throw error;
  }
}

/** The tier does not listen yet, so a probe would report only a refused connection. */
function refuseOwnAddress({ listen }: ServerConfig, url: string): void {
  const { origin, isTls } = addressOf(url);
  const parsed = new URL(origin);
  const [target, port] = [parsed.hostname.replace(/^\[|\]$/g, ''), Number(parsed.port || (isTls ? 443 : 80))];
  const reaches = (host: string) =>
    host === '0.0.0.0' || host === '::'
      ? isLoopback(target) || target === hostname() || ownAddresses().includes(target)
      : host === target || ([host, target].includes('localhost') && isLoopback(host) && isLoopback(target));
  if (!listen.some((address) => address.port === port && reaches(address.host))) return;
  throw new UpstreamUnusable(`the upstream ${url} is this server itself: change --upstream or --listen`);
}

/** Empty where listing them fails, as under a systemd unit that denies netlink sockets. They only improve a message. */
function ownAddresses(): string[] {
  try {
    return Object.values(networkInterfaces()).flatMap((all = []) => all.map(({ address }) => address));
  } catch {
    return [];
  }
}

/**
 * An upstream that starts without its volume is a new deployment, and has no accounts. The tier must not follow it, or it
 * would serve its copies of private blobs to every caller. A deployment whose accounts were removed on purpose keeps its id.
 */
function refuseLostAccounts({ data }: ServerConfig, last: UpstreamInfo | undefined, info: UpstreamInfo): void {
  if (!last?.hasAccounts || info.hasAccounts || info.clusterId === last.clusterId) return;
  throw new UpstreamUnusable(
    'the upstream had accounts, and is now a new deployment without any: start it with its data directory, or create an ' +
      `account there. To drop this tier's private copies instead, stop the tier and delete ${data}`,
    'the upstream has lost its accounts',
  );
}

function refuseExposure(config: ServerConfig, { hasAccounts }: UpstreamInfo): void {
  const exposure = exposureOf(config);
  if (exposure === undefined || hasAccounts) return;
  throw new UpstreamUnusable(
    `${exposure} lets other machines reach this tier, and the upstream has no accounts: create one there, ` +
      'or pass --insecure to serve any client',
    'the upstream has no accounts, although other machines can reach this tier',
  );
}

/** An upstream with a public namespace responds to probes without a token, but checks no caller for such a tier. */
function refuseMissingToken(token: string | undefined, { hasAccounts }: UpstreamInfo): void {
  if (!hasAccounts || (token && token !== placeholderToken)) return;
  throw new UpstreamUnusable(
    'the upstream has accounts, and this tier has no token: put a token that may read into --upstream-token-file',
    'the upstream has accounts, and this tier has no token',
  );
}

function refuseMissingGateways({ gateways }: ServerConfig, info: UpstreamInfo): void {
  const missing = gateways.filter((name) => !info.gateways.includes(name));
  if (missing.length === 0) return;
  throw new UpstreamUnusable(
    `the upstream does not serve the gateway ${missing.join(', ')}: add it to the upstream's --gateway, or remove it here`,
  );
}

async function readToken(path: string): Promise<string> {
  const text = await readFile(path)
    .then(decodeText)
    .catch((cause: Error) => {
      throw new CairnError('invalid_argument', `cannot read --upstream-token-file: ${cause.message}`, { cause });
    });
  const token = text.trim();
  if (/^[\x21-\x7e]+$/.test(token)) return token;
  throw new CairnError('invalid_argument', `--upstream-token-file ${path} must contain one token, and nothing else`);
}
