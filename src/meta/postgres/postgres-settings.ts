// Reads a PostgreSQL URL and the PG* variables as libpq does. A setting that the driver would silently ignore is refused
// by name. No message contains the URL, which may have a password.

import type { ConnectionOptions } from 'node:tls';
import type { ClientConfig } from 'pg';
import { parse, toClientConfig } from 'pg-connection-string';
import { CairnError } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { requireCertificate } from '../../base/network/require-certificate.js';

export type Variables = Readonly<Record<string, string | undefined>>;

/** The settings for one host. */
export interface PostgresSettings {
  readonly client: ClientConfig & { readonly host: string; readonly port: number };
  /** Whether to connect without TLS to a server that does not offer it. */
  readonly isTlsOptional: boolean;
  readonly requiresChannelBinding: boolean;
}

/** The supported parameters of a URL, the variable with the default of each, and its supported values. */
const parameters: Readonly<Record<string, { readonly variable: string; readonly values?: RegExp }>> = {
  host: { variable: 'PGHOST', values: /^[^,]+(,[^,]+)*$/ },
  port: { variable: 'PGPORT', values: /^\d{0,5}(,\d{0,5})*$/ },
  dbname: { variable: 'PGDATABASE' },
  user: { variable: 'PGUSER' },
  password: { variable: 'PGPASSWORD' },
  application_name: { variable: 'PGAPPNAME' },
  options: { variable: 'PGOPTIONS' },
  connect_timeout: { variable: 'PGCONNECT_TIMEOUT', values: /^[1-9]\d{0,3}$/ },
  sslmode: { variable: 'PGSSLMODE', values: /^(disable|prefer|require|verify-ca|verify-full)$/ },
  sslrootcert: { variable: 'PGSSLROOTCERT' },
  sslcert: { variable: 'PGSSLCERT' },
  sslkey: { variable: 'PGSSLKEY' },
  channel_binding: { variable: 'PGCHANNELBINDING', values: /^(disable|prefer|require)$/ },
  gssencmode: { variable: 'PGGSSENCMODE', values: /^(disable|prefer)$/ },
  target_session_attrs: { variable: 'PGTARGETSESSIONATTRS', values: /^(any|primary|read-write)$/ },
};

/** Ignoring these would reach another server, or with weaker checks, than `psql` does. */
const unsupportedVariables =
  /^PG(SERVICE|HOSTADDR|PASSFILE|REQUIRE(SSL|AUTH|PEER)|SSL(CRL|CRLDIR|MINPROTOCOLVERSION))$/;

const invalid = (message: string) => new CairnError('invalid_argument', `PostgreSQL: ${message}`);

/** Reads the certificate files. `readPassword` takes precedence, and is called for each connection. Throws `invalid_argument`. */
export function postgresSettings(url: string, variables: Variables, readPassword?: () => string): PostgresSettings[] {
  const given = readParameters(url, variables);
  const { host: hostList = 'localhost', port: portList = '', dbname: database, user, password, options } = given;
  const [hosts, ports] = [hostList.split(','), portList.split(',')];
  if (ports.length > 1 && ports.length !== hosts.length) throw invalid('give one port, or one for each host');
  const sslmode = given.sslmode ?? (given.sslrootcert === 'system' ? 'verify-full' : 'prefer');
  const noPassword = () =>
    Promise.reject(invalid('the server requires a password: pass --postgres-password-file, or set PGPASSWORD'));
  return hosts.map((host, index) => ({
    isTlsOptional: sslmode === 'prefer',
    requiresChannelBinding: given.channel_binding === 'require',
    client: {
      host,
      port: Number((ports[index] ?? portList) || 5432),
      database,
      user,
      options,
      password: readPassword ?? password ?? noPassword,
      application_name: given.application_name ?? 'cairn',
      connectionTimeoutMillis: 1000 * Number(given.connect_timeout) || metadataLimits.postgresAttemptMillisecondsMax,
      enableChannelBinding: given.channel_binding !== 'disable',
      // Without `host`, Node would check the certificate of an IP address against the name "localhost".
      ssl: sslmode === 'disable' || host.startsWith('/') ? false : { host, ...tlsOptions(sslmode, given) },
    },
  }));
}

function readParameters(url: string, variables: Variables): Variables {
  const unsupported = Object.keys(variables).find((name) => variables[name] && unsupportedVariables.test(name));
  if (unsupported !== undefined) throw invalid(`the variable ${unsupported} is not supported`);
  const inUrl = parseUrl(url);
  const unknown = Object.keys(inUrl).find((name) => !Object.hasOwn(parameters, name));
  if (unknown !== undefined) throw invalid(`the parameter ${JSON.stringify(unknown)} is not supported`);
  const entries = Object.entries(parameters).map(([name, { variable, values }]) => {
    const value = inUrl[name] || variables[variable] || undefined;
    if (value === undefined || values?.test(value) !== false) return [name, value];
    throw invalid(`${inUrl[name] ? name : variable}=${value} is not supported`);
  });
  return Object.fromEntries(entries);
}

function parseUrl(url: string): Variables {
  // An @ in the database's name, or a #, is more likely part of a password that was not encoded.
  const match = /^(postgres(?:ql)?:\/\/(?:[^/?#]*@)?)([^/?#@]*)(\/[^?#@]*)?(?:\?((?:\w+=[^&#]*(?:&|$))*))?$/.exec(url);
  try {
    const [, start, hosts, path = '', query = ''] = match!;
    const addresses = hosts!.split(',').map((host) => parse(start + host + path));
    const { database, user, password } = addresses[0]!;
    const list = (part: 'host' | 'port') =>
      addresses
        .map((each) => each[part])
        .join()
        .replace(/^,*$/, '');
    const inQuery = Object.fromEntries(new URLSearchParams(query.replaceAll('+', '%2B')));
    return { host: list('host'), port: list('port'), dbname: database ?? '', user, password, ...inQuery };
  } catch {
    throw invalid('expected postgres://USER:PASSWORD@HOST:PORT/DATABASE, with a percent-encoded password');
  }
}

function tlsOptions(sslmode: string, { sslrootcert = '', sslcert = '', sslkey = '' }: Variables): ConnectionOptions {
  const isSystem = sslrootcert === 'system';
  if (isSystem && sslmode !== 'verify-full') throw invalid('sslrootcert=system needs sslmode=verify-full');
  if (sslmode === 'verify-ca' && sslrootcert === '') throw invalid('sslmode=verify-ca needs sslrootcert');
  if ((sslcert === '') !== (sslkey === '')) throw invalid('a client certificate needs both sslcert and sslkey');
  const query = new URLSearchParams({ sslmode, sslcert, sslkey, sslrootcert: isSystem ? '' : sslrootcert });
  try {
    const tls = toClientConfig(parse(`postgres://?${query}`, { useLibpqCompat: true })).ssl as ConnectionOptions;
    if (query.get('sslrootcert')) requireCertificate(String(tls.ca ?? ''), sslrootcert);
    return tls;
  } catch (error) {
    throw invalid(`cannot read a certificate or key: ${(error as Error).message}`);
  }
}
