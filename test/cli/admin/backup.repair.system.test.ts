// Backups and restores that meet damage, or are interrupted.

import { existsSync } from 'node:fs';
import { cp, mkdir, open, readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { findTree } from '../../../src/backup/restore-name.js';
import { backupVerifiedBytesMin } from '../../../src/backup/scrub-share.js';
import { BackupSnapshot } from '../../../src/backup/snapshot.js';
import { hashHex } from '../../../src/base/digest.js';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { connect } from '../../../src/client/connect.js';
import { nodesOf } from '../../../src/format/tree/node-source.js';
import { TreeReader } from '../../../src/format/tree/tree-reader.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { treeNameKeys } from '../../../src/names/tree/tree-name-rows.js';
import { openRepository } from '../../../src/server/offline/backup/open-repository.js';
import { openStopped } from '../../../src/server/offline/backup/open-stopped.js';
import { knownMetadataFile } from '../../../src/store/trust/known-metadata.js';
import { runCairn } from '../../support/processes/cairn-process.js';
import { serve } from '../../support/servers/served.js';
import { seededRandom } from '../../support/simulation/random.js';
import { openStoreIn, withDirectory } from '../../support/stores/local-store.js';

/** A server with two large blobs, and a backup of it. */
function withBackup(body: (deps: Awaited<ReturnType<typeof backUp>>) => Promise<void>): Promise<void> {
  return withDirectory(async (work) => {
    const { server, url } = await serve(undefined, { data: join(work, 'data') });
    await backUp(work, url)
      .then(body)
      .finally(() => server.close());
  });
}

async function backUp(work: string, url: string) {
  const place = join(work, 'place');
  const client = connect(url);
  const blobs = await Promise.all(
    [1, 2].map(async (seed) => (await client.put(seededRandom(seed).bytes(100_000))).digest),
  );
  client.close();
  const run = (...args: string[]) => runCairn(args, { server: url });
  await run('backup', place);
  /** Deletes one blob's file in the repository, and corrupts the other's. */
  const damage = async () => {
    const entries = await readdir(join(place, 'large'), { recursive: true, withFileTypes: true });
    const [removed, changed] = entries
      .filter((entry) => entry.isFile())
      .map((entry) => join(entry.parentPath, entry.name));
    await rm(removed!);
    const file = await open(changed!, 'r+');
    await file.write('damage', 1000).finally(() => file.close());
  };
  return { work, place, blobs, run, damage };
}

it('copies blobs again that the repository has lost', () =>
  withBackup(async ({ work, place, run, damage }) => {
    await damage();
    expect(await run('backup', place)).toMatchObject({
      code: exitCodes.ok,
      stderr: expect.stringContaining('2 blobs were damaged'),
    });
    expect(await run('backup', place, '--check')).toMatchObject({ code: exitCodes.ok });
    expect(await run('restore', place, '--at', '1', '--data', join(work, 'restored'))).toMatchObject({
      code: exitCodes.ok,
    });
  }));

it('says what to change when a restore finds nothing', () =>
  withBackup(async ({ place, run }) => {
    const errorOf = async (...args: string[]) => (await run('restore', place, ...args)).stderr;
    expect(await errorOf('--at', '7')).toContain('the repository has no snapshot at 7');
    expect(await errorOf('photos')).toContain("a folder's name ends with /");
    expect(await errorOf('film@9')).toContain('without @VERSION');
  }));

it('finds a missing file outside the share that it rereads', () =>
  withBackup(async ({ work, place, run }) => {
    // Each of these fills a share, so one backup cannot reread both.
    for (const seed of [3, 4]) {
      await writeFile(join(work, 'large'), seededRandom(seed).bytes(2 * backupVerifiedBytesMin));
      await run('put', join(work, 'large'));
    }
    await run('backup', place);
    const entries = await readdir(join(place, 'large'), { recursive: true, withFileTypes: true });
    const paths = entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
    await rm(paths.sort().at(-1)!);
    expect((await run('backup', place)).stderr).toContain('1 blob was damaged');
  }));

it.each([
  ['backup --check', (place: string) => ['backup', place, '--check']],
  ['fsck --repair', (place: string) => ['fsck', '--data', place, '--repair']],
  ['restore', (place: string) => ['restore', place, '--data', `${place}-restored`]],
])('%s reports the damage, and the next backup repairs it', (_, command) =>
  withBackup(async ({ place, blobs, run, damage }) => {
    await damage();
    const { code, stdout, stderr } = await run(...command(place));
    expect(code).not.toBe(exitCodes.ok);
    for (const { hash } of blobs) expect(stdout + stderr).toContain(hashHex(hash));
    const store = await openStoreIn(place);
    expect(store.damagedCount).toBe(2);
    await store.close();
  }),
);

it('deletes the orphans of an interrupted backup', () =>
  withBackup(async ({ place, run }) => {
    let opened = await openRepository(place, true);
    await opened.begin();
    const { digest } = await opened.store.write(Buffer.from('left over'), { collectable: true });
    await opened.close();
    await run('backup', place);
    opened = await openRepository(place, false);
    expect(await opened.store.stat([digest.hash])).toEqual([undefined]);
    await opened.close();
  }));

it('does not serve a directory until its restore has finished', () =>
  withBackup(async ({ work, place, run }) => {
    const data = join(work, 'restored');
    // A directory in place of a file fails the restore at its end, when it records the metadata.
    await (await openStoreIn(data)).close();
    await mkdir(join(data, 'metadata-known', 'obstacle'), { recursive: true });
    expect((await run('restore', place, '--data', data)).code).toBe(exitCodes.failed);
    await rm(join(data, 'metadata-known'), { recursive: true });
    await expect(serve(undefined, { data })).rejects.toMatchObject({ code: 'failed_precondition' });
    expect((await run('fsck', '--data', data)).stdout).toContain('a restore has not finished');
    expect((await run('restore', place, '--data', data)).code).toBe(exitCodes.ok);
    await (await serve(undefined, { data })).server.close();
  }));

it('restores the blobs of a snapshot that has lost its metadata, and lets no server trust what is left', () =>
  withBackup(async ({ work, place, blobs, run }) => {
    const data = join(work, 'restored');
    const opened = await openRepository(place, true);
    const tree = await TreeReader.open(nodesOf(opened.store), (await opened.find()).tree);
    for await (const item of tree.items({ path: 'metadata' })) {
      if (item.kind === 'file') await opened.store.delete([item.digest.hash]);
    }
    await opened.close();
    expect(await run('restore', place, '--data', data)).toMatchObject({
      code: exitCodes.corrupt,
      stderr: expect.stringContaining('has lost its metadata rows'),
    });
    const store = await openStoreIn(data);
    expect(await store.stat(blobs.map(({ hash }) => hash)).finally(() => store.close())).not.toContain(undefined);
    expect(await knownMetadataFile(data).read()).toMatchObject({ revision: 'distrusted' });
    await expect(serve(undefined, { data })).rejects.toThrow('would admit every caller');
  }));

it('rebuilds damaged metadata, which a check reports once', () =>
  withBackup(async ({ work, place, run }) => {
    const listed = await run('backup', place, '--list');
    const table = (await readdir(join(place, 'meta'))).findLast((name) => name.endsWith('.ldb'))!;
    const file = await open(join(place, 'meta', table), 'r+');
    await file.write('damage', 20).finally(() => file.close());
    expect(await run('backup', place, '--check')).toMatchObject({
      code: exitCodes.corrupt,
      stderr: `cairn: ${join(place, 'meta')} was damaged: this command has rebuilt it\n`,
    });
    expect(await run('backup', place, '--list')).toMatchObject({
      code: exitCodes.ok,
      stdout: listed.stdout,
      stderr: '',
    });
    await rm(join(place, 'CAIRN'));
    await rm(join(place, 'meta'), { recursive: true });
    expect(await run('restore', place, '--data', join(work, 'restored'))).toMatchObject({ code: exitCodes.ok });
  }));

it('takes a backup into damaged metadata that has no list, but never deletes anything there', () =>
  withBackup(async ({ place, run }) => {
    const opened = await openRepository(place, true);
    await opened.begin();
    const { digest } = await opened.store.write(Buffer.from('of an unseen snapshot'), { collectable: true });
    await opened.close();
    await rm(join(place, 'snapshots'));
    // The checksum of the last block precedes the footer of 48 bytes, and LevelDB does not verify it.
    const table = join(place, 'meta', (await readdir(join(place, 'meta'))).findLast((name) => name.endsWith('.ldb'))!);
    const bytes = await readFile(table);
    bytes[bytes.length - 49]! ^= 1;
    await writeFile(table, bytes);
    const remedy = expect.stringContaining('back up to a new repository');
    const named = expect.stringMatching(/\d\.ldb is damaged.*back up to a new repository.*\n$/);
    expect(await run('backup', place, '--trust-metadata')).toMatchObject({ code: exitCodes.corrupt, stderr: named });
    expect(await run('backup', place)).toMatchObject({ code: exitCodes.ok, stderr: remedy });
    // As after a compaction, which gives damaged rows a valid checksum.
    bytes[bytes.length - 49]! ^= 1;
    if (existsSync(table)) await writeFile(table, bytes);
    expect(await run('backup', place, '--keep-last', '1')).toMatchObject({ code: exitCodes.failed, stderr: remedy });
    expect((await run('backup', place, '--list')).stdout.match(/^\d+/gm)).toEqual(['3', '2', '1']);
    const store = await openStoreIn(place);
    expect(await store.stat([digest.hash]).finally(() => store.close())).not.toContain(undefined);
  }));

it('prunes despite stray files in metadata that has no list, and after --trust-metadata', () =>
  withBackup(async ({ place, run }) => {
    const prune = async () => (await run('backup', place, '--keep-last', '1')).code;
    await rm(join(place, 'snapshots'));
    for (const name of ['._000016.log', '000900.ldb']) await writeFile(join(place, 'meta', name), 'stray');
    expect(await prune()).toBe(exitCodes.ok);
    await rm(join(place, 'snapshots'));
    await writeFile(join(place, 'meta-distrusted'), '');
    expect(await run('backup', place, '--keep-last', '1')).toMatchObject({
      code: exitCodes.failed,
      stderr: expect.stringContaining('--trust-metadata'),
    });
    expect(await run('backup', place, '--trust-metadata')).toMatchObject({ code: exitCodes.ok });
    expect(await prune()).toBe(exitCodes.ok);
    expect((await run('backup', place, '--list')).stdout.match(/^\d+/gm)).toEqual(['4']);
  }));

it('does not trust metadata that has lost an older snapshot', () =>
  withBackup(async ({ place, run }) => {
    await run('backup', place);
    await rm(join(place, 'snapshots'));
    const stopped = await openStopped(place);
    await stopped.kv.txn({ success: [{ kind: 'delete', range: { start: treeNameKeys.version('backup', 1) } }] });
    await stopped.close();
    await writeFile(join(place, 'meta-distrusted'), '');
    expect(await run('backup', place, '--trust-metadata')).toMatchObject({
      code: exitCodes.corrupt,
      stderr: expect.stringContaining('lacks the snapshots of'),
    });
    expect(existsSync(join(place, 'meta-distrusted'))).toBe(true);
  }));

it('advises a way to the blobs if every root is lost', () =>
  withBackup(async ({ work, place, blobs, run }) => {
    await rm(join(place, 'log'), { recursive: true });
    await mkdir(join(place, 'log'));
    for (const command of [
      ['restore', place, '--data', join(work, 'restored')],
      ['backup', place, '--contents'],
    ]) {
      const { code, stderr } = await run(...command);
      expect([code, stderr]).toEqual([exitCodes.corrupt, expect.stringContaining('cairn serve --data COPY')]);
      expect(stderr).not.toContain('--at');
    }
    await cp(place, join(work, 'copy'), { recursive: true });
    const { server, url } = await serve(undefined, { data: join(work, 'copy') });
    const reading = fetch(`${url}/blobs/${hashHex(blobs[0]!.hash)}`).then((response) => response.arrayBuffer());
    expect(digestBlob(new Uint8Array(await reading.finally(() => server.close())))).toEqual(blobs[0]);
  }));

it('notices a missing write-ahead log in metadata that has no list', () =>
  withBackup(async ({ place, run }) => {
    await run('backup', place);
    await rm(join(place, 'snapshots'));
    for (const name of await readdir(join(place, 'meta')))
      if (name.endsWith('.log')) await rm(join(place, 'meta', name));
    expect(await run('backup', place, '--check')).toMatchObject({
      code: exitCodes.corrupt,
      stderr: expect.stringContaining('snapshots may be missing'),
    });
  }));

it('prunes no intact snapshot while the rule keeps a lost one', () =>
  withBackup(async ({ place, run }) => {
    const numbers = async () => (await run('backup', place, '--list')).stdout.match(/^\d+/gm);
    await run('backup', place);
    const opened = await openRepository(place, true);
    await opened.store.delete([(await opened.find()).tree]);
    await opened.close();
    expect((await run('backup', place, '--contents')).stderr).toContain('with --at, such as 1');
    expect(await run('backup', place, '--keep-last', '2')).toMatchObject({
      code: exitCodes.corrupt,
      stderr: expect.stringContaining('the rule would keep lost ones (2)'),
    });
    expect(await numbers()).toEqual(['3', '2', '1']);
    expect(await run('backup', place, '--keep-last', '2')).toMatchObject({ code: exitCodes.ok });
    expect(await numbers()).toEqual(['4', '3']);
  }));

it('reports an emptied log as damage, in its own words', () =>
  withBackup(async ({ work, place, run }) => {
    for (const name of await readdir(join(place, 'log'))) await writeFile(join(place, 'log', name), '');
    for (const command of [
      ['restore', place, '--data', join(work, 'restored')],
      ['backup', place, '--check'],
    ]) {
      expect(await run(...command)).toMatchObject({
        code: exitCodes.corrupt,
        stderr: expect.stringMatching(/^(cairn: .*\n)+$/),
      });
    }
    await run('backup', place, '--keep-last', '1');
    expect(await run('backup', place, '--check')).toMatchObject({ code: exitCodes.ok, stderr: '' });
  }));

it('names the single items that damage has cost, and restores those after them', () =>
  withBackup(async ({ work, place, run }) => {
    await mkdir(join(work, 'docs'));
    for (const name of ['docs/page', 'lost', 'kept']) await writeFile(join(work, name), name);
    await run('sync', join(work, 'docs'), '--name', 'docs');
    for (const name of ['lost', 'kept']) await run('file', 'put', join(work, name));
    await run('backup', place);
    const opened = await openRepository(place, true);
    const docs = await findTree(opened.store, await BackupSnapshot.open(opened.store, await opened.find()), 'docs');
    await opened.store.delete([docs!.tree, digestBlob(Buffer.from('lost')).hash]);
    await opened.close();
    expect(await run('restore', place, 'docs', 'lost', 'kept')).toMatchObject({
      code: exitCodes.corrupt,
      stdout: expect.stringMatching(/^file\tkept\t/),
      stderr: expect.stringMatching(/^cairn: "docs": .*\ncairn: "lost": .*\n$/),
    });
  }));

it('stops pruning after a server rollback, until the operator accepts it', () =>
  withBackup(async ({ place, run }) => {
    const numbers = async () => (await run('backup', place, '--list')).stdout.match(/^\d+/gm);
    expect((await run('backup', place, '--keep-last', '1')).code).toBe(exitCodes.ok);
    // Simulates a copy of the directory from before the second backup.
    await run('meta', 'put', 'retain/backups-count', '1');
    for (let i = 0; i < 2; i++) {
      const refused = await run('backup', place, '--keep-last', '1');
      expect(refused).toMatchObject({ code: exitCodes.failed, stderr: expect.stringContaining('--at 2,') });
    }
    expect(await numbers()).toEqual(['4', '3', '2']);
    expect((await run('backup', place, '--keep-last', '1', '--accept-rollback')).code).toBe(exitCodes.ok);
    expect((await run('backup', place, '--keep-last', '1')).code).toBe(exitCodes.ok);
    expect(await numbers()).toEqual(['6']);
  }));
