// The settings for reaching an endpoint: its HTTP proxy, and the certificate authorities to trust.

import { createSecureContext, type SecureContext } from 'node:tls';
import ipaddr from 'ipaddr.js';
import { CairnError } from '../../../base/errors.js';
import { isLoopback } from '../../../base/loopback.js';
import { type AwsSettings, type Surroundings, settingOf } from './aws-settings.js';

export interface Network {
  /** Undefined for Node's own certificate authorities. */
  readonly secureContext?: SecureContext | undefined;
  /** Undefined for a direct connection. Fails with `invalid_argument` unless the proxy has an HTTP or HTTPS URL. */
  proxyFor(origin: URL): URL | undefined;
}

/** Fails with `invalid_argument` if the CA bundle is missing or has no certificate. */
export async function readNetwork(
  settings: AwsSettings,
  { readTextFile }: Pick<Surroundings, 'readTextFile'>,
): Promise<Network> {
  const path = settingOf(settings, 'ca_bundle');
  const ca = path === undefined ? undefined : await readTextFile(path);
  if (path !== undefined && !ca?.includes('CERTIFICATE-----')) {
    throw new CairnError('invalid_argument', `the AWS CA bundle ${path} is missing, or has no PEM certificate`);
  }
  return {
    secureContext: ca === undefined ? undefined : createSecureContext({ ca }),
    proxyFor: (origin) => findProxy(origin, settings),
  };
}

/** Without the brackets of an IPv6 address, with which it would be resolved as a name. */
export function hostOf(url: URL): string {
  return url.hostname.replace(/^\[(.*)\]$/, '$1');
}

export function hostAndPortOf({ hostname, port, protocol }: URL): string {
  return `${hostname}:${port || (protocol === 'https:' ? 443 : 80)}`;
}

function findProxy(origin: URL, { variables }: AwsSettings): URL | undefined {
  const read = (name: string) => variables[name.toLowerCase()] ?? variables[name];
  const name = origin.protocol === 'https:' ? 'HTTPS_PROXY' : 'HTTP_PROXY';
  const given = read(name);
  const exceptions =
    read('NO_PROXY')
      ?.toLowerCase()
      .match(/[^\s,]+/g) ?? [];
  if (given === undefined || isLoopback(hostOf(origin)) || exceptions.some((entry) => covers(entry, origin)))
    return undefined;
  const url = given.includes('://') ? given : `http://${given}`;
  if (/^https?:/i.test(url) && URL.canParse(url)) return new URL(url);
  // Do not quote the value, which may contain a password.
  throw new CairnError('invalid_argument', `${name} must be an http:// or https:// URL`);
}

/** An entry of `NO_PROXY` is `*`, a CIDR range, or a host with its subdomains and an optional port. */
function covers(entry: string, origin: URL): boolean {
  const host = hostOf(origin);
  if (ipaddr.isValidCIDR(entry) && ipaddr.isValid(host)) {
    const [address, range] = [ipaddr.parse(host), ipaddr.parseCIDR(entry)];
    return address.kind() === range[0].kind() && address.match(range);
  }
  const suffix = `.${entry.replace(/^\*?\./, '')}`;
  return entry === '*' || [host, origin.hostname, hostAndPortOf(origin)].some((name) => `.${name}`.endsWith(suffix));
}
