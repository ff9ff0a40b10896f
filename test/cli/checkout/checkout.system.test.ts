// Checkout into empty and non-empty directories. Hostile input and interruptions are tested in separate files.

import { execFileSync } from 'node:child_process';
import { existsSync } from 'node:fs';
import { chmod, chown, link, lstat, mkdir, mkdtemp, rm, stat, symlink, utimes, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, beforeEach, describe, expect, it } from 'vitest';
import { formatHash, parseHash } from '../../../src/base/digest.js';
import { exitCodes } from '../../../src/cli/terminal/exit-codes.js';
import { type CairnClient, connect } from '../../../src/client/client.js';
import { digestBlob } from '../../../src/lib/blake3/hasher.js';
import { makeItem, type TestEntry, type TestTree, uploadNode, uploadTree } from '../../support/content/upload-tree.js';
import { snapshot, touches } from '../../support/disk/file-tree.js';
import { silentUrl } from '../../support/network/silent-address.js';
import { type CairnServerProcess, runCairn, runsAs, startCairnServer } from '../../support/processes/cairn-process.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { seededRandom } from '../../support/simulation/random.js';

const directory = suiteDirectory('checkout');
let server: CairnServerProcess;
let client: CairnClient;
let work: string;

beforeAll(async () => {
  await chmod(directory, 0o755);
  server = await startCairnServer(['--data', join(directory, 'data')]);
  client = connect(server.url);
});

afterAll(async () => {
  client.close();
  await server.stop();
});

beforeEach(async () => {
  work = await mkdtemp(join(directory, 'work-'));
});

const cache = () => ({ XDG_CACHE_HOME: join(work, 'cache') });

/** Checks out into `out` in the test's directory. */
async function checkout(tree: string, args: readonly string[] = [], uid?: number) {
  const { code, stdout, stderr } = await runCairn(['checkout', tree, 'out', '--json', ...args], {
    server: server.url,
    cwd: work,
    uid,
    env: cache(),
  });
  return { code, stderr, sum: stdout === '' ? undefined : JSON.parse(stdout) };
}

const out = (path = '') => join(work, 'out', path);

const many: TestTree = {
  README: 'read me',
  empty: '',
  'bin/run': { content: '#!/bin/sh\n', executable: true },
  'bin/fixed': { content: 'fixed', executable: true, readonly: true },
  'deep/er/and/deeper/file': { content: 'deep', readonly: true },
  'deep-not/file': 'beside',
  'deep.txt': 'deep',
  'holds/nothing': { directory: true },
  'links/up': { link: '../deep/er' },
  'links/dangling': { link: 'nowhere' },
  'ünïcödé/日本語 🎉': 'names',
  'odd\nname\\"': 'odd',
  large: seededRandom(1).bytes(300_000),
  'other/large': { content: seededRandom(2).bytes(3_000_000), executable: true },
};

const manyOnDisk = {
  README: '644 read me',
  empty: '644 ',
  'bin/run': '755 #!/bin/sh\n',
  'bin/fixed': '555 fixed',
  'deep/er/and/deeper/file': '444 deep',
  'deep-not/file': '644 beside',
  'deep.txt': '644 deep',
  'holds/nothing': 'directory',
  'links/up': '-> ../deep/er',
  'links/dangling': '-> nowhere',
  'ünïcödé/日本語 🎉': '644 names',
  'odd\nname\\"': '644 odd',
  large: `644 ${Buffer.from(seededRandom(1).bytes(300_000)).toString('latin1')}`,
  'other/large': `755 ${Buffer.from(seededRandom(2).bytes(3_000_000)).toString('latin1')}`,
};

describe('checkout', () => {
  it('writes a tree, with modes, links and empty directories', async () => {
    const tree = await uploadTree(client, many);
    const { code, sum, stderr } = await checkout(tree);
    expect({ code, stderr }).toEqual({ code: exitCodes.ok, stderr: '' });
    expect(await snapshot(out())).toEqual(manyOnDisk);
    const counts = { entries: 14, written: 14, unchanged: 0, modesChanged: 0, removed: 0, extra: 0, failed: 0 };
    expect(sum).toMatchObject({ tree: formatHash(parseHash(tree)), directory: 'out', ...counts });
  });

  it('writes nothing the second time', async () => {
    const tree = await uploadTree(client, many);
    await checkout(tree);
    const before = await touches(out());
    const { code, sum } = await checkout(tree, ['--delete']);
    expect(code).toBe(exitCodes.ok);
    expect(sum).toMatchObject({ written: 0, unchanged: 14, modesChanged: 0, removed: 0 });
    expect(await touches(out())).toEqual(before);
  });

  it('writes only what differs, even if size and time are unchanged', async () => {
    const tree = await uploadTree(client, many);
    await checkout(tree);
    const before = await touches(out());
    const { atime, mtime } = await stat(out('README'));
    await writeFile(out('README'), 'xead me');
    await utimes(out('README'), atime, mtime);
    await chmod(out('bin/run'), 0o644);
    await chmod(out('deep.txt'), 0o600);
    await rm(out('links/up'));
    const { code, sum } = await checkout(tree, ['--force']);
    expect(code).toBe(exitCodes.ok);
    expect(sum).toMatchObject({ written: 2, modesChanged: 1, unchanged: 11 });
    // Only the owner's mode bits are compared.
    expect(await snapshot(out())).toEqual({ ...manyOnDisk, 'deep.txt': '600 deep' });
    const after = await touches(out());
    const touched = Object.keys(after).filter((path) => before[path] !== after[path]);
    expect(touched.filter((path) => !path.startsWith('.cairn')).sort()).toEqual(
      ['.', 'README', 'bin/run', 'deep.txt', 'links', 'links/up'].sort(),
    );
  });

  it('keeps extra entries unless --delete is given', async () => {
    const tree = await uploadTree(client, { 'a/b': 'b', 'e/mpty': { directory: true } });
    await mkdir(out('more/x'), { recursive: true });
    await mkdir(out('e/mpty'), { recursive: true });
    await mkdir(out('a'));
    await writeFile(out('a/c'), 'c');
    await writeFile(out('more/x/y'), 'y');
    await writeFile(out('e/mpty/full'), 'full');
    await symlink('b', out('a/l'));
    const odd = Buffer.concat([Buffer.from(`${out()}/`), Buffer.from([0xff, 0xfe])]);
    await mkdir(odd);
    await writeFile(Buffer.concat([odd, Buffer.from([0x2f, 0x80])]), 'odd');

    const kept = await checkout(tree);
    expect(kept).toMatchObject({ code: exitCodes.ok, sum: { extra: 5, removed: 0 } });
    const removed = await checkout(tree, ['--delete']);
    expect(removed).toMatchObject({ code: exitCodes.ok, sum: { extra: 0, removed: 5 } });
    expect(await snapshot(out())).toEqual({ 'a/b': '644 b', 'e/mpty': 'directory' });
  });

  const kinds: Readonly<Record<string, TestTree>> = {
    file: { x: 'file' },
    'other file': { x: { content: 'other', executable: true } },
    link: { x: { link: 'somewhere' } },
    'empty directory': { x: { directory: true } },
    'full directory': { 'x/y/z': 'z', 'x/l': { link: 'y' } },
    nothing: { beside: 'x' },
  };
  it('replaces every entry type with every other', async () => {
    const before: Record<string, TestEntry> = {};
    const after: Record<string, TestEntry> = {};
    for (const [from, had] of Object.entries(kinds)) {
      for (const [to, has] of Object.entries(kinds)) {
        for (const [path, entry] of Object.entries(had)) before[`${from} to ${to}/${path}`] = entry;
        for (const [path, entry] of Object.entries(has)) after[`${from} to ${to}/${path}`] = entry;
      }
    }
    await checkout(await uploadTree(client, before));
    const tree = await uploadTree(client, after);
    expect(await checkout(tree, ['--delete'])).toMatchObject({ code: exitCodes.ok, stderr: '' });
    const { code, stdout } = await runCairn(['verify', tree, 'out'], { server: server.url, cwd: work });
    expect({ code, stdout }).toEqual({ code: exitCodes.ok, stdout: '' });
  });

  it('deletes stale temporary files, but not files with similar names', async () => {
    const tree = await uploadTree(client, { 'a/b': 'b' });
    await mkdir(out('a'), { recursive: true });
    for (const name of [`.cairn-${'0f'.repeat(16)}.part`, 'a/.cairn-0123456789abcdef0123456789abcdef.part']) {
      await writeFile(out(name), 'half');
    }
    await writeFile(out('.cairn-mine.part'), 'mine');
    expect(await checkout(tree)).toMatchObject({ code: exitCodes.ok, sum: { extra: 1, removed: 0 } });
    expect(await snapshot(out())).toEqual({ 'a/b': '644 b', '.cairn-mine.part': '644 mine' });
  });

  it('does not change the mode of a file with hard links', async () => {
    const tree = await uploadTree(client, { x: { content: 'x', executable: true } });
    await mkdir(out());
    await writeFile(join(work, 'outside'), 'x');
    await link(join(work, 'outside'), out('x'));
    expect(await checkout(tree)).toMatchObject({ code: exitCodes.ok, sum: { written: 1 } });
    expect((await stat(join(work, 'outside'))).mode & 0o777).toBe(0o644);
    expect(await snapshot(out())).toEqual({ x: '755 x' });
  });

  const dated: TestTree = {
    small: { content: 'small', modifiedAt: 1_577_934_245_678 },
    'd/fixed': { content: 'fixed', readonly: true, modifiedAt: -1 },
    'd/large': { content: seededRandom(3).bytes(300_000), modifiedAt: 0 },
    'd/run': { content: 'run', executable: true, modifiedAt: 2 ** 33 * 1000 },
    'd/any': 'any',
    link: { link: 'small' },
  };
  const times = async () => {
    const paths = ['small', 'd/fixed', 'd/large', 'd/run'];
    return Promise.all(paths.map(async (path) => Math.floor((await stat(out(path))).mtimeMs)));
  };
  const wanted = [1_577_934_245_678, -1, 0, 2 ** 33 * 1000];

  it('sets recorded times on new files, and does nothing the second time', async () => {
    const tree = await uploadTree(client, dated);
    expect(await checkout(tree)).toMatchObject({ code: exitCodes.ok, sum: { written: 6, timesChanged: 0 } });
    expect(await times()).toEqual(wanted);
    const before = await touches(out());
    const again = await checkout(tree);
    expect(again.sum).toMatchObject({ written: 0, modesChanged: 0, timesChanged: 0, unchanged: 6 });
    expect(await touches(out())).toEqual(before);
  });

  it('corrects times in place, as the dry run predicts', async () => {
    const undated = Object.entries(dated).map(([path, entry]) => {
      return [path, typeof entry === 'object' && 'content' in entry ? { ...entry, modifiedAt: undefined } : entry];
    });
    await checkout(await uploadTree(client, Object.fromEntries(undated)));
    await chmod(out('d/run'), 0o644);
    const { ino } = await stat(out('small'));
    const before = await touches(out());
    const tree = await uploadTree(client, dated);
    const args = ['checkout', tree, 'out', '--dry-run'];
    const dry = await runCairn(args, { server: server.url, cwd: work, env: cache() });
    expect(dry.stdout).toBe('time d/fixed\ntime d/large\nmode d/run\ntime small\n');
    expect(dry.stderr).toContain('0 written (0 B), 2 unchanged, 1 with mode updated, 3 with time updated');
    expect(await touches(out())).toEqual(before);
    const { code, sum } = await checkout(tree);
    expect(code).toBe(exitCodes.ok);
    expect(sum).toMatchObject({ written: 0, modesChanged: 1, timesChanged: 3, unchanged: 2 });
    expect(await times()).toEqual(wanted);
    expect((await stat(out('small'))).ino).toBe(ino);
  });

  it('restores the times of sync --times, and verify and diff detect a touched file', async () => {
    await checkout(await uploadTree(client, dated));
    const run = (...args: string[]) => runCairn(args, { server: server.url, cwd: work, env: cache() });
    const tree = (await run('sync', 'out', '--times')).stdout.trim();
    expect(await run('checkout', tree, 'copy')).toMatchObject({ code: exitCodes.ok });
    expect((await run('sync', 'copy', '--times')).stdout.trim()).toBe(tree);
    await utimes(join(work, 'copy/small'), 0, 0);
    expect(await run('verify', tree, 'copy')).toMatchObject({ code: exitCodes.different, stdout: 'time small\n' });
    const touched = (await run('sync', 'copy', '--times')).stdout.trim();
    expect(await run('diff', tree, touched)).toMatchObject({ code: exitCodes.different, stdout: 'M small (time)\n' });
    const plain = (await run('sync', 'copy')).stdout.trim();
    expect(await run('diff', tree, plain)).toMatchObject({ code: exitCodes.ok, stdout: '' });
    expect(await run('verify', plain, 'copy')).toMatchObject({ code: exitCodes.ok, stdout: '' });
  });

  it('rejects a tree with an invalid time, naming the file, before any write', async () => {
    const item = makeItem('odd', { content: 'odd', modifiedAt: 2 ** 51 }).item;
    const { hash } = await uploadNode(client, { kind: 'leaf', items: [item] });
    const { code, stderr } = await checkout(formatHash(hash));
    expect(code).toBe(exitCodes.usage);
    expect(stderr).toContain('\\"odd\\" must be');
    expect(existsSync(out())).toBe(false);
  });

  it('reports a file whose blob is missing, and writes the rest', async () => {
    const lost = seededRandom(77).bytes(100);
    const tree = await uploadTree(client, { a: 'a', lost, 'z/large': seededRandom(78).bytes(200_000) });
    const large = digestBlob(seededRandom(78).bytes(200_000));
    await client.delete([digestBlob(lost).hash, large.hash]);
    const { code, stderr, sum } = await checkout(tree);
    expect(code).toBe(exitCodes.corrupt);
    expect(sum).toMatchObject({ written: 1, failed: 2 });
    const reported = stderr
      .trim()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(reported.map(({ path }) => path).sort()).toEqual(['lost', 'z/large']);
    expect(await snapshot(out())).toEqual({ a: '644 a', z: 'directory' });
  });

  it('reports an invalid tree, directory or server', async () => {
    const tree = await uploadTree(client, { a: 'a' });
    const absent = formatHash(digestBlob(seededRandom(5).bytes(9)).hash);
    const blob = await client.put(Buffer.from('no tree'));
    await writeFile(out(), 'a file');
    expect((await checkout(absent)).code).toBe(exitCodes.notFound);
    expect((await checkout(formatHash(blob.digest.hash))).code).toBe(exitCodes.usage);
    expect((await checkout('blake3:12')).code).toBe(exitCodes.usage);
    expect((await checkout(tree)).code).toBe(exitCodes.failed);
    expect((await checkout(tree, ['--server', silentUrl])).code).toBe(exitCodes.unreachable);
  });

  it('accepts a symlink as the target directory', async () => {
    const tree = await uploadTree(client, { a: 'a' });
    await mkdir(out('x'), { recursive: true });
    await symlink('x', out('link'));
    const { code } = await runCairn(['checkout', tree, 'out/link'], { server: server.url, cwd: work });
    expect(code).toBe(exitCodes.ok);
    await rm(out('x/.cairn'), { recursive: true });
    expect(await snapshot(out())).toEqual({ link: '-> x', 'x/a': '644 a' });
  });

  it('reports a full disk', async () => {
    const small = join(work, 'out');
    await mkdir(small);
    try {
      execFileSync('mount', ['-t', 'tmpfs', '-o', 'size=256k', 'tmpfs', small], { stdio: 'ignore' });
    } catch {
      console.log('cannot mount a small disk here: not tested');
      return;
    }
    try {
      for (const size of [50_000, 1_000_000]) {
        const files = Array.from({ length: 30 }, (_, i) => [`f${i}`, seededRandom(size + i).bytes(size)] as const);
        const { code, stderr } = await checkout(await uploadTree(client, Object.fromEntries(files)));
        expect(code).toBe(exitCodes.failed);
        expect(stderr).toContain('"code":"no_space"');
        expect(Object.keys(await snapshot(small)).filter((name) => name.startsWith('.'))).toEqual([]);
      }
    } finally {
      execFileSync('umount', [small]);
    }
  });
});

/** Root ignores permissions, so these tests run as an unprivileged user. */
const unprivileged = process.getuid?.() === 0 && runsAs(65534) ? 65534 : undefined;

describe('checkout over local changes', () => {
  const first: TestTree = { 'd/edited': 'one', 'd/same': 'one', 'was/a/directory': 'one', link: { link: 'd' } };
  const second: TestTree = {
    'd/edited': 'two',
    'd/same': 'two',
    was: 'two',
    link: { link: 'was' },
    papers: 'two',
    'more/report': 'two',
    new: 'two',
  };
  const paths = (stderr: string) => [...stderr.matchAll(/"path":"(.*?)"/g)].map(([, path]) => path).sort();

  /** Checks out the first tree, and makes local changes that conflict with the second. */
  async function prepare(): Promise<string> {
    expect((await checkout(await uploadTree(client, first))).code).toBe(exitCodes.ok);
    await writeFile(out('d/edited'), 'a week');
    await mkdir(out('papers/deep'), { recursive: true });
    await writeFile(out('papers/deep/diary'), 'a year');
    await writeFile(out('more'), 'a month');
    return uploadTree(client, second);
  }

  const kept = { 'd/edited': '644 a week', more: '644 a month', 'papers/deep/diary': '644 a year' };
  const replaced = { 'd/same': '644 two', was: '644 two', link: '-> was', new: '644 two' };

  it('keeps and reports them, writes the rest, and exits with 1', async () => {
    const tree = await prepare();
    const { code, stderr, sum } = await checkout(tree);
    expect(code).toBe(exitCodes.failed);
    expect(paths(stderr)).toEqual(['d/edited', 'more', 'papers']);
    expect(sum).toMatchObject({ written: 4, kept: 3 });
    expect(await snapshot(out())).toEqual({ ...kept, ...replaced });
    // The next checkout recognizes the replaced entries as its own.
    expect((await checkout(await uploadTree(client, first))).code).toBe(exitCodes.failed);
    expect(await snapshot(out())).toMatchObject({ ...kept, 'd/same': '644 one', 'was/a/directory': '644 one' });
  });

  it('deletes those not in the tree with --delete, and replaces all with --force', async () => {
    const tree = await prepare();
    const { code, stderr } = await checkout(tree, ['--delete']);
    expect({ code, paths: paths(stderr) }).toEqual({ code: exitCodes.failed, paths: ['d/edited'] });
    const rest = { ...replaced, papers: '644 two', 'more/report': '644 two' };
    expect(await snapshot(out())).toEqual({ ...rest, 'd/edited': '644 a week' });
    expect(await checkout(tree, ['--force'])).toMatchObject({ code: exitCodes.ok, stderr: '' });
    expect(await snapshot(out())).toEqual({ ...rest, 'd/edited': '644 two' });
  });

  it('prints the changes with --dry-run, without making them', async () => {
    const tree = await prepare();
    const before = await touches(work);
    const run = (...args: string[]) =>
      runCairn(['checkout', tree, 'out', '--dry-run', ...args], { server: server.url, cwd: work, env: cache() });
    const lines = ({ stdout }: { readonly stdout: string }) => stdout.trimEnd().split('\n').sort();
    const plain = await run();
    expect(plain.code).toBe(exitCodes.failed);
    expect(lines(plain)).toEqual(['replace d/same', 'replace link', 'replace was', 'write new']);
    const forced = await run('--delete', '--force');
    expect(forced.code).toBe(exitCodes.ok);
    expect(lines(forced)).toEqual([
      'replace d/edited',
      'replace d/same',
      'replace link',
      'replace more',
      'replace papers',
      'replace was',
      'write more/report',
      'write new',
    ]);
    expect(await touches(work)).toEqual(before);
    const absent = await runCairn(['checkout', tree, 'absent', '--dry-run'], { server: server.url, cwd: work });
    expect(lines(absent)).toHaveLength(Object.keys(second).length);
    expect(await touches(work)).toEqual(before);
  });

  it('replaces entries stored by the last sync, while the server has them', async () => {
    const tree = await uploadTree(client, { a: 'one' });
    await checkout(tree);
    const sync = async () => {
      const { code, stdout } = await runCairn(['sync', 'out'], { server: server.url, cwd: work, env: cache() });
      expect(code).toBe(exitCodes.ok);
      return stdout.trim();
    };
    await writeFile(out('a'), 'edited and stored');
    await sync();
    expect((await checkout(tree)).code).toBe(exitCodes.ok);
    expect(await snapshot(out())).toEqual({ a: '644 one' });
    await writeFile(out('a'), 'edited, stored and deleted');
    await sync();
    await client.delete([digestBlob(Buffer.from('edited, stored and deleted')).hash]);
    expect((await checkout(tree)).code).toBe(exitCodes.failed);
    expect(await snapshot(out())).toEqual({ a: '644 edited, stored and deleted' });
  });

  it('treats differences as local changes after its record is lost, until one checkout succeeds', async () => {
    const [one, two] = [await uploadTree(client, { a: 'one' }), await uploadTree(client, { a: 'two' })];
    await checkout(one);
    await rm(out('.cairn'), { recursive: true });
    expect((await checkout(two)).code).toBe(exitCodes.failed);
    expect((await checkout(one)).code).toBe(exitCodes.ok);
    expect((await checkout(two)).code).toBe(exitCodes.ok);
    expect(await snapshot(out())).toEqual({ a: '644 two' });
  });
});

describe('checkout over read-only entries', () => {
  beforeEach(async () => {
    if (unprivileged !== undefined) await chown(work, unprivileged, unprivileged);
  });

  it('updates entries that their owner cannot read or write, and restores directory modes', async () => {
    const before = await uploadTree(client, {
      'd/e/f': { content: 'old', readonly: true },
      'd/gone/x': 'x',
      'd/same': 's',
    });
    const after = await uploadTree(client, {
      'd/e/f': { content: 'new', readonly: true },
      'd/same': 's',
      'd/e/g': 'g',
    });
    expect((await checkout(before, [], unprivileged)).code).toBe(exitCodes.ok);
    for (const [path, mode] of [
      ['d/gone', 0o000],
      ['d/e', 0o111],
      ['d', 0o555],
      ['d/e/f', 0o000],
    ] as const) {
      await chmod(out(path), mode);
    }
    const { code, stderr } = await checkout(after, ['--delete'], unprivileged);
    expect({ code, stderr }).toEqual({ code: exitCodes.ok, stderr: '' });
    const { mode, ctimeMs } = await lstat(out('d'));
    expect(mode & 0o777).toBe(0o555);
    expect((await lstat(out('d/e'))).mode & 0o777).toBe(0o111);
    expect((await checkout(after, ['--delete'], unprivileged)).code).toBe(exitCodes.ok);
    expect((await lstat(out('d'))).ctimeMs).toBe(ctimeMs);
    // With these modes only root could read them.
    for (const path of ['d', 'd/e']) await chmod(out(path), 0o755);
    expect(await snapshot(out())).toEqual({ 'd/e/f': '400 new', 'd/same': '644 s', 'd/e/g': '644 g' });
  });
});

describe('with excluded entries', () => {
  const write = async (files: Readonly<Record<string, string>>) => {
    for (const [path, text] of Object.entries(files)) {
      await mkdir(join(out(path), '..'), { recursive: true });
      await writeFile(out(path), text);
    }
  };
  const sync = async (...args: readonly string[]) =>
    (await runCairn(['sync', 'out', ...args], { server: server.url, cwd: work, env: cache() })).stdout.trim();
  const there = (...paths: readonly string[]) => paths.filter((path) => existsSync(out(path)));

  it('preserves entries excluded by the last sync, even inside a deleted directory', async () => {
    await write({ code: 'one', '.git/HEAD': 'main', '.env': 'secret' });
    const excludes = ['--exclude', '.git', '--exclude', '.env', '--no-cache'];
    const first = await sync(...excludes);
    await write({ 'new/code': 'two', 'new/deep/.env': 'secret', 'other/code': 'three' });
    await sync(...excludes);
    const all = ['.git/HEAD', '.env', 'new/deep/.env', 'new/code', 'other'];
    expect(await checkout(first, ['--delete', '--force'])).toMatchObject({ code: 0, sum: { removed: 2, excluded: 3 } });
    expect(there(...all)).toEqual(all.slice(0, 3));
    await checkout(first, ['--delete', '--delete-excluded', '--exclude', '/.env']);
    expect(there(...all)).toEqual(['.env']);
  });

  it('replaces neither an excluded file nor a directory that holds one', async () => {
    await write({ '.env': 'old', place: 'a file', 'cache/file': 'a file' });
    const first = await sync();
    for (const path of ['place', 'cache']) await rm(out(path), { recursive: true });
    await write({ '.env': 'never stored', 'place/.env': 'never stored', cache: 'never stored' });
    await sync('--exclude', '.env', '--exclude', 'cache');
    const before = await snapshot(out());
    expect(await checkout(first, ['--delete', '--force'])).toMatchObject({ code: 1, sum: { kept: 3 } });
    expect(await snapshot(out())).toEqual(before);
  });

  it('skips entries that match its own patterns', async () => {
    await write({ code: 'one', 'big/film': 'two' });
    const tree = await sync();
    await rm(out(), { recursive: true });
    expect(await checkout(tree, ['--exclude', 'big/'])).toMatchObject({ code: 0, sum: { written: 1, excluded: 1 } });
    expect(there('code', 'big')).toEqual(['code']);
  });
});
