// Data directories of released versions must open intact. The archives in released/ hold them after a clean stop, after
// `kill -9`, as a Raft node, and with accounts. At a release, `CAIRN_RELEASE=<version> npx vitest run
// test/e2e/released` writes the next set with that version's server.

import { mkdir, mkdtemp, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { describe, expect, it } from 'vitest';
import { parseHash } from '../../src/base/digest.js';
import { type ConnectOptions, connect, FileClient } from '../../src/client/client.js';
import { unlistedEntries } from '../support/disk/data-entries.js';
import { freePorts } from '../support/network/free-ports.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { packDirectory, unpackDirectory } from '../support/releases/packed-directory.js';
import { type Connected, readAll, type StoredNames, storeAll } from '../support/releases/released-data.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

const archives = fileURLToPath(new URL('released/', import.meta.url));
const account = { user: 'admin', password: 'correct horse 1' };

interface Expected {
  readonly names: StoredNames;
  /** A credential for a directory with accounts. The password works too. */
  readonly token?: string;
}

const directory = suiteDirectory('released');

/** Starts a server on `<place>/data`. */
async function start(place: string, kind: string): Promise<CairnServerProcess> {
  const [port] = kind === 'raft' ? await freePorts(1) : [];
  const group = port === undefined ? [] : ['--meta', 'raft', '--peer-listen', `127.0.0.1:${port}`];
  return startCairnServer(['--data', join(place, 'data'), ...group]);
}

async function connected<T>(url: string, options: ConnectOptions, work: (to: Connected) => Promise<T>): Promise<T> {
  const client = connect(url, options);
  const files = new FileClient({ addresses: [url], ...options });
  try {
    return await work({ client, files });
  } finally {
    files.close();
    client.close();
  }
}

async function write(kind: string, archive: string): Promise<void> {
  const place = join(directory, `new-${kind}`);
  await mkdir(place);
  const server = await start(place, kind);
  let expected: Expected;
  if (kind === 'accounts') {
    await connected(server.url, {}, async ({ client }) =>
      (await client.accounts()).addAccount({ name: account.user, password: account.password, roles: ['admin'] }),
    );
    expected = await connected(server.url, account, async (to) => {
      const { token } = await (await to.client.accounts()).createToken({ label: 'kept' });
      return { names: await storeAll(to), token };
    });
  } else expected = { names: await connected(server.url, {}, storeAll) };
  await server.stop(kind === 'killed' ? 'SIGKILL' : 'SIGTERM');
  await writeFile(join(place, 'expected.json'), JSON.stringify(expected));
  // The disk reserve is 32 MiB of random bytes, which a server writes again if they are missing.
  await rm(join(place, 'data/reserve'), { force: true });
  await packDirectory(place, archive);
}

const release = process.env.CAIRN_RELEASE;
if (release !== undefined) {
  it.each(['stopped', 'killed', 'raft', 'accounts'])('stores a directory for later versions: %s', async (kind) => {
    await write(kind, join(archives, `${release}-${kind}.tar.gz`));
  });
}

/** Unpacks an archive, and checks that a server of this kind finds all its data. Returns the directory. */
async function expectWhole(archive: string, kind: string): Promise<string> {
  const place = await mkdtemp(join(directory, 'opened-'));
  await unpackDirectory(join(archives, archive), place);
  const { names, token } = JSON.parse(await readFile(join(place, 'expected.json'), 'utf8')) as Expected;
  const server = await start(place, kind);
  try {
    if (token !== undefined) {
      const isThere = async ({ client }: Connected) => (await client.stat([parseHash(names.tree)]))[0] !== undefined;
      await expect(connected(server.url, {}, isThere)).rejects.toMatchObject({ code: 'unauthenticated' });
      expect(await connected(server.url, { token }, isThere)).toBe(true);
    }
    const found = await connected(server.url, token === undefined ? {} : account, (to) => readAll(to, names));
    expect(Object.keys(found).filter((what) => found[what] !== true)).toEqual([]);
  } finally {
    expect(await server.stop()).toBe(0);
  }
  expect(await unlistedEntries(join(place, 'data')), 'entries that the manual lacks').toEqual([]);
  return place;
}

// A new Raft group waits for its first election, so the archives are opened concurrently.
describe.concurrent.each((await readdir(archives)).filter((name) => name.endsWith('.tar.gz')))('%s', (name) => {
  const kind = /([a-z]+)\.tar\.gz$/.exec(name)![1]!;

  it('opens intact', async () => {
    await expectWhole(name, kind);
  });

  if (kind === 'raft') return;

  it('bootstraps a Raft group intact, and then opens only with Raft', async () => {
    const place = await expectWhole(name, 'raft');
    await expect(start(place, kind)).rejects.toThrow('belongs to a Raft group');
    const accounts = await runCairn(['user', 'list', '--data', join(place, 'data')]);
    expect(accounts.stderr).toContain('belong to a Raft group: an admin must change them');
  });
});
