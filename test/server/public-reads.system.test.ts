// Requests without credentials that the server has admitted do not count against the limit on anonymous requests.

import { randomBytes } from 'node:crypto';
import { once } from 'node:events';
import { mkdtemp, rm } from 'node:fs/promises';
import { type ClientHttp2Session, connect as connectHttp2 } from 'node:http2';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { buffer } from 'node:stream/consumers';
import { afterAll, beforeAll, describe, expect, it, onTestFinished } from 'vitest';
import { anonymousRequestsByAddressCountMax } from '../../src/api/auth/anonymous-requests.js';
import { hashHex } from '../../src/base/digest.js';
import { connect } from '../../src/client/connect.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { withOfflineAccounts } from '../../src/server/offline/offline-accounts.js';
import { type CairnServerProcess, startCairnServer } from '../support/processes/cairn-process.js';

const count = anonymousRequestsByAddressCountMax + 44;
const value = randomBytes(20_000);

describe.each([0, 1])('a server with %i workers', (workers) => {
  let data: string;
  let server: CairnServerProcess;
  let root: ReturnType<typeof connect>;

  beforeAll(async () => {
    data = await mkdtemp(join(tmpdir(), 'cairn-public-'));
    const { token } = await withOfflineAccounts({ data, make: true }, async (admin) => {
      await admin.addAccount({ name: 'root', roles: ['admin'] });
      return admin.createToken({ account: 'root' });
    });
    const flags = ['--data', data, '--gateway', 'http', '--workers', `${workers}`];
    server = await startCairnServer(flags, { ownProcess: workers > 0 });
    root = connect(server.url, { token });
    await (await root.access()).setNamespace({ namespace: 'open', isPublic: true });
    const headers = { authorization: `Bearer ${token}` };
    for (const path of ['/cache/open/key', '/files/open/file'])
      expect((await fetch(server.url + path, { method: 'PUT', headers, body: value })).ok).toBe(true);
  });
  afterAll(async () => {
    root.close();
    await server.stop();
    await rm(data, { recursive: true });
  });

  function openTwo(initialWindowSize: number): ClientHttp2Session[] {
    return [0, 1].map(() => {
      const session = connectHttp2(server.url, { settings: { initialWindowSize } });
      onTestFinished(() => session.destroy());
      return session;
    });
  }

  it.each(['/cache/open/key', `/blobs/${hashHex(digestBlob(value).hash)}`])(
    'completes all slow public downloads of %s from one address',
    async (path) => {
      const sessions = openTwo(0);
      const streams = Array.from({ length: count }, (_, index) => sessions[index % 2]!.request({ ':path': path }));
      const begun = streams.map((stream) => Promise.race([once(stream, 'response'), once(stream, 'close')]));
      const bodies = Promise.allSettled(streams.map((stream) => buffer(stream)));
      await Promise.allSettled(begun);
      for (const session of sessions) session.settings({ initialWindowSize: 65_535 });
      expect((await bodies).filter((body) => body.status === 'fulfilled' && value.equals(body.value))).toHaveLength(
        count,
      );
    },
  );

  it('completes an upload by link while probes from its address fill the limit', async () => {
    const content = randomBytes(1000);
    const { url } = await (await root.access()).createLink({ upload: digestBlob(content) }, 600);
    const head = { ':method': 'PUT', ':path': new URL(url).pathname, 'content-length': content.length };
    const upload = openTwo(65_535)[0]!.request({ ...head, expect: '100-continue' });
    const response = Promise.race([once(upload, 'response'), once(upload, 'close')]);
    await once(upload, 'continue');
    const sessions = openTwo(0);
    let droppedCount = 0;
    for (let index = 0; index < count; index++) {
      const probe = sessions[index % 2]!.request({ ':path': '/healthz' }).on('error', () => {});
      probe.resume().on('close', () => droppedCount++);
    }
    await expect.poll(() => droppedCount).toBeGreaterThanOrEqual(count - anonymousRequestsByAddressCountMax);
    upload.end(content);
    expect((await response)[0]).toMatchObject({ ':status': 201 });
  });
});
