// Every option that names a CA refuses one without a certificate. Node would trust the public CAs instead.

import { writeFileSync } from 'node:fs';
import { afterEach, describe, expect, it, vi } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { systemRandom } from '../../../src/base/random.js';
import { anonymousConnection } from '../../../src/cli/command/connection.js';
import { connect, FileClient } from '../../../src/client/client.js';
import { readNetwork } from '../../../src/lib/object-store/s3/network.js';
import { postgresSettings } from '../../../src/meta/postgres/postgres-settings.js';
import { objectStoreEnvironment } from '../../../src/server/backend/open-bucket.js';
import { openTracing } from '../../../src/server/compose/observers.js';
import { serverConfig } from '../../../src/server/config/config.js';
import { etcdAccess } from '../../../src/server/config/etcd-access.js';
import { createLogger } from '../../../src/server/config/logger.js';
import { currentPeerTls } from '../../../src/server/config/peer-tls.js';
import { useAuthority } from '../../support/network/certificates.js';
import { silentUrl } from '../../support/network/silent-address.js';
import { startTier } from '../../support/servers/tiers.js';

const authority = useAuthority();
const url = silentUrl.replace('http:', 'https:');
afterEach(() => vi.unstubAllEnvs());

describe.each(['', '\n'])('a CA that consists of %j', (text) => {
  function file(): string {
    writeFileSync(`${authority.ca}.empty`, text);
    return `${authority.ca}.empty`;
  }

  it.each<[string, (ca: string) => unknown]>([
    ['--ca', (ca) => anonymousConnection({ ca })],
    ['CAIRN_CA', (ca) => vi.stubEnv('CAIRN_CA', ca) && anonymousConnection({})],
    ['--upstream-ca', (caFile) => startTier({ urls: [url], caFile })],
    ['--peer-tls-ca', (ca) => currentPeerTls({ tls: undefined, ca })],
    ['--etcd-ca', (etcdCa) => etcdAccess(serverConfig({ etcd: [url], etcdCa }))],
    ['sslrootcert', (ca) => postgresSettings(`postgres://db?sslmode=verify-full&sslrootcert=${ca}`, {})],
    [
      'AWS_CA_BUNDLE',
      (ca) => readNetwork({ variables: { AWS_CA_BUNDLE: ca }, profile: {}, services: {} }, objectStoreEnvironment),
    ],
  ])('is refused in %s', async (_, open) => {
    await expect(Promise.try(open, file())).rejects.toThrow(`${file()} has no certificate`);
  });

  it('is refused by the library', () => {
    const refusal = expect.objectContaining({ code: 'invalid_argument', message: 'ca has no certificate' });
    expect(() => connect(url, { ca: text })).toThrow(refusal);
    expect(() => new FileClient({ addresses: [url], ca: Buffer.from(text) })).toThrow(refusal);
  });

  it('turns tracing off', async () => {
    const openTelemetry = { OTEL_EXPORTER_OTLP_ENDPOINT: url, OTEL_EXPORTER_OTLP_CERTIFICATE: file() };
    const runtime = { logger: createLogger('silent'), clock: systemClock, random: systemRandom };
    expect(await openTracing({ config: serverConfig({ openTelemetry }), ...runtime })).toBeUndefined();
  });
});

it('a command trusts the public CAs if CAIRN_CA is unset', async () => {
  vi.stubEnv('CAIRN_CA', undefined);
  expect((await anonymousConnection({})).options.ca).toBeUndefined();
});
