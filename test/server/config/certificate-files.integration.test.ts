// Polling of certificate files, on a manual clock.

import { generateKeyPairSync } from 'node:crypto';
import { rmSync, writeFileSync } from 'node:fs';
import { pino } from 'pino';
import { expect, it } from 'vitest';
import type { Certificates } from '../../../src/api/listener/tls-server.js';
import { type Clock, systemClock } from '../../../src/base/clock.js';
import { CertificateFiles } from '../../../src/server/config/certificate-files.js';
import { type CertificateFile, useAuthority } from '../../support/network/certificates.js';

const authority = useAuthority();

async function setUp(first: CertificateFile, beforeChange = () => {}) {
  const { files: live, put } = authority.place(first);
  const waiting: (() => void)[] = [];
  const clock: Clock = {
    ...systemClock,
    after: (_, callback) => {
      waiting.push(callback);
      return () => waiting.splice(0);
    },
  };
  const logged: { level: number; msg: string }[] = [];
  const logger = pino({ level: 'info' }, { write: (line: string) => logged.push(JSON.parse(line)) });
  const changes: Certificates[] = [];
  const deps = {
    files: { ...live, clientCa: undefined },
    clock,
    logger,
    onChange: (to: Certificates) => {
      beforeChange();
      changes.push(to);
    },
  };
  const { files } = await CertificateFiles.open(deps);
  /** Advances the clock to the next poll, and waits until that has finished. */
  const look = async () => {
    waiting.shift()!();
    await expect.poll(() => waiting.length).toBe(1);
  };
  return { live, put, files, waiting, logged, changes, look };
}

const warning = 40;
const error = 50;

it('detects new and invalid files, and tolerates files that are being replaced', async () => {
  const { live, put, files, waiting, logged, changes, look } = await setUp(authority.issue('localhost', { days: 99 }));
  await look();
  expect(changes).toHaveLength(0);
  put(authority.issue('localhost', { days: 99 }));
  await look();
  await look();
  expect(changes).toHaveLength(1);
  rmSync(live.cert);
  await look();
  writeFileSync(live.cert, 'nonsense');
  await look();
  await look();
  expect(changes).toHaveLength(1);
  expect(logged.filter(({ level }) => level === error)).toHaveLength(1);
  put(authority.issue('localhost', { days: 99 }));
  await look();
  expect(changes).toHaveLength(2);
  expect(logged.filter(({ level }) => level === warning)).toHaveLength(0);
  files.close();
  expect(waiting).toHaveLength(0);
});

it('refuses a key of another type than the certificate', async () => {
  const { live, files, logged, changes, look } = await setUp(authority.issue('localhost', { days: 99 }));
  writeFileSync(live.key, generateKeyPairSync('ed25519').privateKey.export({ type: 'pkcs8', format: 'pem' }));
  await look();
  expect(changes).toHaveLength(0);
  expect(logged.map(({ level }) => level)).toEqual([error]);
  files.close();
});

it('repeats a failed load although the files do not change again, and logs each cause once', async () => {
  const causes = ['no permission', 'no permission', 'no descriptors'];
  const { put, files, logged, changes, look } = await setUp(authority.issue('localhost', { days: 99 }), () => {
    if (causes.length > 0) throw new Error(causes.shift());
  });
  put(authority.issue('localhost', { days: 99 }));
  for (let poll = 0; poll < 5; poll++) await look();
  expect(changes).toHaveLength(1);
  expect(logged.filter(({ level }) => level === error)).toHaveLength(2);
  files.close();
});

it('warns of a certificate that has expired or expires soon', async () => {
  for (const days of [0, 1]) {
    const { files, logged } = await setUp(authority.issue('localhost', { days }));
    expect(logged.filter(({ level }) => level === warning)).toHaveLength(1);
    files.close();
  }
});
