// A real etcd that requires client certificates and has a user limited to Cairn's prefix. The tests administer it through
// its JSON gateway, on a second port without TLS.

import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { inspect } from 'node:util';
import { afterEach, beforeEach, expect, it, onTestFinished } from 'vitest';
import { systemClock } from '../../../src/base/clock.js';
import { EtcdKv } from '../../../src/meta/etcd/etcd-kv.js';
import { prefixRange, textKey } from '../../../src/meta/keys.js';
import { type EtcdAccessConfig, etcdAccess } from '../../../src/server/config/etcd-access.js';
import { ask, type LocalProcess, localProcess } from '../../../tools/processes/local-process.js';
import { etcdProgram } from '../../support/metadata/etcd.js';
import { useAuthority } from '../../support/network/certificates.js';
import { freePorts } from '../../support/network/free-ports.js';
import { runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { describeWith } from '../../support/runner/shared.js';

const authority = useAuthority();

function open(config: EtcdAccessConfig, clock = systemClock): EtcdKv {
  const kv = new EtcdKv({ endpoints: config.etcd, prefix: 'cairn/', clock, access: etcdAccess(config) });
  onTestFinished(() => kv.close());
  return kv;
}

const put = (kv: EtcdKv) => kv.txn({ success: [{ kind: 'put', key: textKey('a'), value: textKey('b') }] });

it('refuses incomplete or unusable settings', () => {
  const { cert, key } = authority.issue('a');
  for (const config of [
    { etcdUser: 'a' },
    { etcdCert: cert },
    { etcdCert: authority.ca, etcdKey: key },
    { etcdCa: authority.ca, etcd: ['http://127.0.0.1:1'] },
    { etcd: ['me:very-secret@127.0.0.1:1'] },
  ]) {
    const refusal = { code: 'invalid_argument', message: expect.not.stringContaining('very-secret') };
    expect(() => open({ etcd: ['https://127.0.0.1:1'], ...config })).toThrow(expect.objectContaining(refusal));
  }
});

describeWith('with etcd', 'etcd', process.env.CAIRN_ETCD ?? etcdProgram, (program) => {
  let directory: string;
  let member: LocalProcess;
  let secureUrl: string;
  let etcdPasswordFile: string;

  async function admin(path: string, request: object = {}, token?: string): Promise<{ token: string }> {
    const headers = token === undefined ? {} : { authorization: token };
    const response = await fetch(`${member.url}/v3/auth/${path}`, {
      method: 'POST',
      headers,
      body: JSON.stringify(request),
    });
    const text = await response.text();
    expect(response.status, text).toBe(200);
    return JSON.parse(text);
  }

  beforeEach(async () => {
    directory = await mkdtemp(join(tmpdir(), 'cairn-etcd-'));
    const [url, secure, peer] = (await freePorts(3)).map((port) => `http://127.0.0.1:${port}`) as [
      string,
      string,
      string,
    ];
    secureUrl = secure.replace('http', 'https');
    const flags = {
      'data-dir': join(directory, 'etcd'),
      'listen-client-urls': `${url},${secureUrl}`,
      'advertise-client-urls': secureUrl,
      'listen-peer-urls': peer,
      'initial-advertise-peer-urls': peer,
      'initial-cluster': `default=${peer}`,
      'cert-file': authority.server.cert,
      'key-file': authority.server.key,
      'trusted-ca-file': authority.ca,
      'client-cert-auth': true,
      'bcrypt-cost': 4,
    };
    const command = [program, ...Object.entries(flags).map(([name, value]) => `--${name}=${value}`)];
    member = localProcess({
      url,
      command,
      isServing: async () => (await ask(`${url}/v3/auth/user/list`, 'POST', '{}')) !== '',
    });
    await member.start();
    for (const name of ['root', 'cairn']) {
      await admin('user/add', { name, password: 'very@secret' });
      await admin('role/add', { name });
      await admin('user/grant', { user: name, role: name });
    }
    await admin('role/grant', {
      name: 'cairn',
      perm: { permType: 'READWRITE', key: btoa('cairn/'), range_end: btoa('cairn0') },
    });
    etcdPasswordFile = join(directory, 'password');
    await writeFile(etcdPasswordFile, 'very@secret\n');
  });

  afterEach(async () => {
    await member.kill();
    await rm(directory, { recursive: true, force: true });
  });

  it('a server stores files and reports its status, with a password and a client certificate', async () => {
    await admin('enable');
    const { cert, key } = authority.issue('not a user');
    const server = await startCairnServer(
      [
        ...['--data', join(directory, 'data'), '--meta', 'etcd', '--etcd', secureUrl],
        ...['--etcd-user', 'cairn', '--etcd-password-file', etcdPasswordFile],
        ...['--etcd-ca', authority.ca, '--etcd-cert', cert, '--etcd-key', key],
      ],
      { ownProcess: true },
    );
    try {
      const store = () => runCairn(['file', 'put', '-', '--name', 'a'], { server: server.url, input: 'hello' });
      await expect.poll(store, { interval: 500 }).toMatchObject({ code: 0 });
      const status = () => runCairn(['status'], { server: server.url });
      await expect.poll(status, { interval: 500 }).toMatchObject({ code: 0 });
      expect((await runCairn(['meta', 'status'], { server: server.url })).stdout).toMatch(/^revision [1-9]/m);
    } finally {
      await server.stop();
    }
  });

  it('takes the user from a certificate or from the URL, and explains a refusal', async () => {
    await admin('enable');
    const { cert, key } = authority.issue('cairn');
    await put(open({ etcd: [secureUrl], etcdCa: authority.ca, etcdCert: cert, etcdKey: key }));
    await put(open({ etcd: [member.url.replace('//', '//cairn:very%40secret@')] }));
    const error = await put(open({ etcd: [member.url.replace('//', '//cairn:other-secret@')] })).catch(
      (error) => error,
    );
    expect(error.code).toBe('unavailable');
    expect(inspect(error, { depth: 10 })).not.toContain('other-secret');
    await expect(put(open({ etcd: [member.url] }))).rejects.toThrow('--etcd-user');
    const withoutRetries = { ...systemClock, monotonic: () => 1e6 * systemClock.monotonic() };
    await expect(put(open({ etcd: [secureUrl] }, withoutRetries))).rejects.toThrow('--etcd-ca');
    // The connection may be reset before the client has read the TLS alert.
    const withoutCertificate = open({ etcd: [secureUrl], etcdCa: authority.ca }, withoutRetries);
    await expect.poll(() => put(withoutCertificate).catch(String)).toContain('--etcd-cert');
  });

  it('logs in again when authentication is enabled, and when the password changes', async () => {
    const kv = open({ etcd: [member.url], etcdUser: 'cairn', etcdPasswordFile });
    const { revision } = await put(kv);
    await admin('enable');
    expect((await put(kv)).revision).toBe(revision + 1);
    const changePassword = async (password: string) => {
      const { token } = await admin('authenticate', { name: 'root', password: 'very@secret' });
      await admin('user/changepw', { name: 'cairn', password }, token);
      await writeFile(etcdPasswordFile, password);
    };
    await changePassword('second');
    expect((await put(kv)).revision).toBe(revision + 2);
    await changePassword('third');
    for await (const batch of kv.watch(prefixRange(textKey('')), { from: revision, endsWhenCutOff: true })) {
      expect(batch.revision).toBe(revision);
      break;
    }
    expect((await kv.status()).revision).toBe(revision + 2);
  });
});
