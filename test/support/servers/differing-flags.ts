// What happens if two servers of one deployment differ in a flag of `cairn serve`.

import { Command } from 'commander';
import { addServerFlags } from '../../../src/cli/serve/server-flags.js';

export type Deployment = 'replicas' | 'bucket' | 'cache on replicas' | 'cache on a bucket';
/** `named`: the health report has the flag. `separate`: the servers form two deployments, and share nothing. */
export type Outcome = 'harmless' | 'named' | 'refused' | 'separate';

/** The flags of the second server, and the outcome in each deployment to which they apply. */
type Row = readonly [line: string, outcomes: Partial<Record<Deployment, Outcome>>];

const harmless = { replicas: 'harmless', bucket: 'harmless' } as const;

export const rows: readonly Row[] = [
  ['--store s3://test/copy', { replicas: 'refused', bucket: 'refused' }],
  ['--store s3://test/empty', { bucket: 'refused' }],
  ['--store s3://alias/first', { bucket: 'harmless' }],
  ['--meta level', { replicas: 'separate', bucket: 'refused' }],
  ['--cache 1GiB', { replicas: 'refused' }],
  ['--max-size 1GiB', { replicas: 'refused', bucket: 'named' }],
  ['--max-size 2GiB', { 'cache on replicas': 'harmless', 'cache on a bucket': 'named' }],
  ['--keep 1h', { 'cache on replicas': 'refused', 'cache on a bucket': 'named' }],
  ['--when-full evict', { 'cache on replicas': 'named', 'cache on a bucket': 'named' }],
  ['--max-blob-size 10MiB', { 'cache on replicas': 'harmless', 'cache on a bucket': 'harmless' }],
  ['--durability memory', { replicas: 'named', bucket: 'harmless' }],
  ['--gateway all', { replicas: 'named', bucket: 'harmless' }],
  ['--keep-deleted 2d', { bucket: 'named' }],
  ['--scrub-interval 30d', { bucket: 'named' }],
  ['--cache-size 1MiB', { bucket: 'harmless' }],
  ['--commit-window 10ms', { bucket: 'harmless' }],
  ['--chunking fixed:64KiB', harmless],
  ['--no-compression-at-rest', harmless],
  ['--no-chunk-sharing', harmless],
  ['--cold-after 1d', harmless],
  ['--index-memory 16MiB', harmless],
  ['--zone b', harmless],
  ['--client-advertise 127.0.0.1:PORT', harmless],
  ['--advertise 127.0.0.1:PORT', harmless],
  ['--no-ui', harmless],
  ['--drain-seconds 1', harmless],
  ['--slow-calls 1h', harmless],
  ['--log-level fatal', harmless],
  ['--audit-log DIRECTORY/audit.log', harmless],
  ['--config DIRECTORY/empty.toml', harmless],
  ['--insecure', harmless],
  ['--public-blobs', harmless],
  ['--peer-insecure', harmless],
  ['--allow-registration', harmless],
  ['--cors-origin *', harmless],
  ['--allow-host example.test --insecure', harmless],
  ['--trusted-proxy 127.0.0.0/8 --insecure', harmless],
  ['--transport-tokens required', harmless],
  ['--workers 1', harmless],
  ['--negotiate-concurrency 1', harmless],
  ['--recommended-concurrency 1', harmless],
  ['--no-fast-path', harmless],
  ['--http2 node', harmless],
];

/** The flags that have no row, by the reason. */
export const withoutRow = {
  'differ in every pair of this test': '--listen --data --node-id --role --peer-listen --join',
  'select the metadata, as in the row of --meta': '--postgres --postgres-schema --etcd --etcd-prefix --peers',
  'only connect a server to the others or to its metadata, and a failure keeps it from starting or makes it unreachable':
    '--postgres-password-file --etcd-user --etcd-password-file --etcd-ca --etcd-cert --etcd-key --join-secret-file ' +
    '--peer-advertise --peer-tls-cert --peer-tls-key --peer-tls-ca --tls-cert --tls-key',
  'only decide which clients this server admits':
    '--tls-client-ca --tls-client-account --require-accounts --oidc --outage-grace',
  "only decide which calls this server's own S3 listener accepts": '--s3-writes',
  'make a tier, which shares no metadata': '--upstream --upstream-token-file --upstream-ca',
  'only decide whether this server starts': '--evict-existing',
};

export const flagOf = (line: string) => line.split(' ')[0]!;

export function serveCommand(): Command {
  const command = new Command();
  addServerFlags(command);
  return command;
}

/** The flags of all servers. */
export const deployments: Record<Deployment, string> = {
  replicas: '',
  bucket: '--store s3://test/first',
  'cache on replicas': '--max-size 1GiB',
  'cache on a bucket': '--store s3://test/first --max-size 1GiB',
};

export const linesWith = (deployment: Deployment, outcome: Outcome) =>
  rows.filter(([, outcomes]) => outcomes[deployment] === outcome).map(([line]) => line);
