// Compares listings with a brute-force reading of Amazon's documentation, and checks what only Cairn's buckets have.

import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { NodeLoader } from '../../../src/format/tree/node-loader.js';
import { LevelKv } from '../../../src/meta/level-kv.js';
import { startTeams, type Teams } from '../../support/access/teams.js';
import type { S3Client, S3Request } from '../../support/protocols/s3-client.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { beginningOf, clientOf, storeOddNames, storeTree, wholeListing } from './odd-names.js';

const directory = suiteDirectory('s3-listings');
let teams: Teams;
let s3: S3Client;

beforeAll(async () => {
  teams = await startTeams(directory);
  s3 = clientOf(teams, teams.root);
});
afterAll(async () => {
  s3.close();
  await teams.close();
});

const compare = (a: string, b: string) => Buffer.compare(Buffer.from(a), Buffer.from(b));
const v2 = { 'list-type': '2' };

async function putFiles(...names: string[]): Promise<void> {
  await (await teams.root.client.files()).uploadBatch(names.map((name) => ({ name, content: Buffer.from(name) })));
}

async function entries(bucket: string, query: S3Request['query'], client = s3): Promise<string[]> {
  const { keys, folders } = await client.list(bucket, query);
  return [...keys, ...folders];
}

itRandom('pages through any prefix, delimiter and start', 6, async (random) => {
  const folder = `seed-${random.seed}/`;
  const stored = await storeOddNames(teams.root, random, folder);
  for (let count = 0; count < 40; count++) {
    const bucket = random.pick(['files', 'trees']);
    const keys = [...stored.keys()].flatMap((each) => (each.startsWith(bucket) ? each.slice(6) : [])).sort(compare);
    const prefix = beginningOf(random, keys, folder);
    const delimiter = random.pick(['', '', '/', '/', '/', 'a', '@', 't/', ' ', '%', '😀']);
    const start = random.chance(0.5) ? '' : beginningOf(random, keys, folder) + random.pick(['', '', '~']);
    const want = { objects: [] as string[], folders: [] as string[] };
    for (const key of keys.filter((each) => each.startsWith(prefix))) {
      const at = delimiter === '' ? -1 : key.indexOf(delimiter, prefix.length);
      const shown = at < 0 ? key : key.slice(0, at + delimiter.length);
      if (compare(shown, start) <= 0) continue;
      if (at < 0) want.objects.push(`${key} ${stored.get(`${bucket}/${key}`)!.length}`);
      else if (want.folders.at(-1) !== shown) want.folders.push(shown);
    }
    const query = {
      prefix,
      delimiter,
      'max-keys': `${random.pick([1, 2, 3, 1000])}`,
      'encoding-type': random.pick([undefined, 'url']),
      ...(random.chance(0.5) ? { marker: start } : { ...v2, 'start-after': start }),
    };
    expect(await wholeListing(s3.pages(bucket, query)), `${bucket} ${JSON.stringify(query)}`).toEqual(want);
  }
});

describe('a listing of files', () => {
  it('sorts by bytes across folders, and shows a name that is also a folder as both', async () => {
    await putFiles('order/a0', 'order/a/b', 'order/a.b', 'order/a', 'order/a/', 'order//c');
    const all = ['order//c', 'order/a', 'order/a.b', 'order/a/', 'order/a/b', 'order/a0'];
    expect(await entries('files', { prefix: 'order/' })).toEqual(all);
    expect(await entries('files', { prefix: 'order/', delimiter: '/' })).toEqual([
      ...['order/a', 'order/a.b', 'order/a0'],
      ...['order//', 'order/a/'],
    ]);
    expect(await entries('files', { prefix: 'order/a/', delimiter: '/' })).toEqual(['order/a/', 'order/a/b']);
  });

  it('keeps names text in the XML', async () => {
    const name = 'xml/</Key>&amp;]]>\r\n"';
    for (const each of [name, 'xml-control/\x01']) await teams.root.http(`PUT /files/${encodeURIComponent(each)}`, 'x');
    expect(await entries('files', { prefix: 'xml/' })).toEqual([name]);
    expect(await entries('files', { prefix: 'xml-control/', 'encoding-type': 'url' })).toEqual(['xml-control/\x01']);
    expect((await s3.send('files', { query: { prefix: 'xml-control/' } })).text).toContain('/&#1;</Key>');
  });

  it('repeats its parameters, and counts folders as keys', async () => {
    await putFiles('echo/a b/1', 'echo/a+c', 'echo/d');
    const query = { prefix: 'echo/a', delimiter: '/', 'encoding-type': 'url', 'start-after': 'echo/ ', ...v2 };
    const page = await s3.list('files', { ...query, 'max-keys': '2', 'continuation-token': '' });
    const fields = ['Name', 'Prefix', 'Delimiter', 'StartAfter', 'MaxKeys', 'KeyCount', 'ContinuationToken'];
    expect(fields.map(page.field)).toEqual(['files', 'echo/a', '/', 'echo/ ', '2', '2', '']);
    expect([page.isTruncated, page.field('NextContinuationToken')]).toEqual([false, undefined]);
    const bare = await s3.list('trees', { delimiter: '' });
    expect(['Prefix', 'Marker', 'Delimiter', 'MaxKeys'].map(bare.field)).toEqual(['', '', undefined, '1000']);
  });

  it('prefers the continuation token to start-after', async () => {
    await putFiles('token/a', 'token/b', 'token/c');
    const query = { prefix: 'token/', 'start-after': 'token/a', 'max-keys': '1', ...v2 };
    const token = (await s3.list('files', query)).field('NextContinuationToken');
    expect(await entries('files', { ...query, 'continuation-token': token })).toEqual(['token/c']);
  });

  it('is empty and complete for no keys, and after the last key', async () => {
    await putFiles('none/a');
    for (const query of [{ 'max-keys': '0' }, { marker: '\u{10ffff}' }, { prefix: 'none/', marker: 'none0' }])
      expect(await s3.list('files', query)).toMatchObject({ keys: [], folders: [], isTruncated: false });
  });

  it.each([
    { 'max-keys': 'many' },
    { 'max-keys': '-1' },
    { 'list-type': '3' },
    { 'encoding-type': 'base64' },
    { prefix: 'p'.repeat(9000) },
    { ...v2, 'continuation-token': 'made-up' },
  ])('refuses %j', async (query) => {
    expect(await s3.outcome('files', { query })).toBe('400 InvalidArgument');
  });

  it('has at most 1,000 keys, and reads few rows of the folders that it passes', async () => {
    for (const folder of ['large/a', 'large/b', 'large/c'])
      await putFiles(...Array.from({ length: 400 }, (_, at) => `${folder}/${at}`));
    const page = await s3.list('files', { prefix: 'large/', 'max-keys': '5000' });
    expect([page.keys.length, page.isTruncated]).toEqual([1000, true]);
    const range = vi.spyOn(LevelKv.prototype, 'range');
    expect(await entries('files', { prefix: 'large/', delimiter: '/' })).toEqual(['large/a/', 'large/b/', 'large/c/']);
    const rowsCount = range.mock.settledResults.reduce((sum, { value }) => sum + (value?.items.length ?? 0), 0);
    range.mockRestore();
    expect(rowsCount).toBeGreaterThan(0);
    expect(rowsCount).toBeLessThan(200);
  });
});

describe('a listing of trees', () => {
  it('shows a tree once, and lists any of its versions', async () => {
    await storeTree(teams.root, 'ml/sales', { 'old.csv': '1' });
    await storeTree(teams.root, 'ml/sales', { '2026/part-0.parquet': '22' });
    expect(await entries('trees', { prefix: 'ml/', delimiter: '/' })).toEqual(['ml/sales@latest/']);
    expect(await entries('trees', { prefix: 'ml/' })).toEqual(['ml/sales@latest/2026/part-0.parquet']);
    expect(await entries('trees', { prefix: 'ml/sales@1/' })).toEqual(['ml/sales@1/old.csv']);
    expect(await entries('trees', { prefix: 'ml/sales@1', delimiter: '/' })).toEqual(['ml/sales@1/']);
    expect(await entries('trees', { prefix: 'ml/sales@2999-01-01/', delimiter: '/' })).toEqual([
      'ml/sales@2999-01-01/2026/',
    ]);
  });

  it('refuses a prefix that lacks the version of its tree, unless other trees have that prefix', async () => {
    await storeTree(teams.root, 'plain/sales', { 'a/b': 'b' });
    for (const prefix of ['plain/sales/', 'plain/sales/a/'])
      expect(await s3.outcome('trees', { query: { prefix } })).toBe('400 InvalidArgument');
    expect(await entries('trees', { prefix: 'plain/other/' })).toEqual([]);
    await storeTree(teams.root, 'plain/sales/eu', { c: 'c' });
    expect(await entries('trees', { prefix: 'plain/sales/' })).toEqual(['plain/sales/eu@latest/c']);
  });

  it('reads few nodes for a page in the middle of a large tree, and for its folders', async () => {
    const paths = Array.from({ length: 30_000 }, (_, at) => `${at % 3}/${at}`);
    await storeTree(teams.root, 'large', Object.fromEntries(paths.map((path) => [path, ''])));
    const enter = vi.spyOn(NodeLoader.prototype, 'child');
    onTestFinished(() => enter.mockRestore());
    const nodesOf = async (query: S3Request['query']) => {
      enter.mockClear();
      await wholeListing(s3.pages('trees', { prefix: 'large@1/', ...query }));
      return new Set(enter.mock.calls.map(([part]) => part.firstPath)).size;
    };
    const all = await nodesOf({});
    expect(await nodesOf({ prefix: 'large@1/1/2000' })).toBeLessThan(all / 4);
    expect(await nodesOf({ marker: 'large@1/2/999' })).toBeLessThan(all / 4);
    expect(await nodesOf({ delimiter: '/' })).toBeLessThan(all / 2);
  });

  it('shows links to files, and follows a link to a directory only in the prefix', async () => {
    const links = { alias: { link: 'v1/a' }, current: { link: 'v1' }, broken: { link: 'x' }, loop: { link: 'loop' } };
    await storeTree(teams.root, 'links', { 'v1/a': 'abc', 'v1/b': '', empty: { directory: true }, ...links });
    expect((await wholeListing(s3.pages('trees', { prefix: 'links@1/' }))).objects).toEqual([
      'links@1/alias 3',
      'links@1/v1/a 3',
      'links@1/v1/b 0',
    ]);
    const below = await wholeListing(s3.pages('trees', { prefix: 'links@1/current/', 'max-keys': '1' }));
    expect(below.objects).toEqual(['links@1/current/a 3', 'links@1/current/b 0']);
    expect(await entries('trees', { prefix: 'links@1/v1/../' })).toEqual([]);
  });

  describe.each([
    { name: 'one', query: {} },
    { name: 'two', query: v2 },
    { name: 'folders', query: { ...v2, delimiter: '/' } },
    { name: 'above', query: { ...v2, prefix: 'pinned/above' } },
  ])('in pages of $name', ({ name, query }) => {
    const tree = `pinned/${name}`;
    const pages = () => s3.pages('trees', { prefix: `${tree}@latest/`, 'max-keys': '1', ...query });
    const version = (...paths: string[]) => storeTree(teams.root, tree, Object.fromEntries(paths.map((p) => [p, p])));

    it('stays in the version of its first page', async () => {
      await version('a/1', 'b/1', 'c');
      const listing = pages();
      await listing.next();
      await version('a/1', 'bb/2', 'd');
      const { objects, folders } = await wholeListing(listing);
      expect([...folders, ...objects].join()).toMatch(/^[^,]*@latest\/b\/[^,]*,[^,]*@latest\/c 1$/);
    });

    it('fails if that version is removed, also if its name returns', async () => {
      const trees = await teams.root.client.namedTrees();
      const [first, second] = [pages(), pages()];
      await Promise.all([first.next(), second.next()]);
      await trees.delete(tree);
      await expect(first.next()).rejects.toThrow('VersionGone');
      await version('a/1', 'x');
      await version('a/1', 'y');
      await expect(second.next()).rejects.toThrow('VersionGone');
    });
  });
});

describe('a caller with grants', () => {
  it('sees only what it may read, and is refused where it would see nothing', async () => {
    await putFiles('org/team/a', 'org/team-b/a', 'org/other/a', 'org/x');
    for (const name of ['org', 'org/team', 'org/team/t', 'org/team-b']) await storeTree(teams.root, name, { f: name });
    const team = clientOf(teams, await teams.scoped({ 'org/team': ['read'], 'org/other': ['write'] }));
    expect(await entries('files', {}, team)).toEqual(['org/team/a']);
    expect(await entries('files', { prefix: 'org/', delimiter: '/' }, team)).toEqual(['org/team/']);
    const trees = ['org/team/t@latest/f', 'org/team@latest/f'];
    for (const start of ['', 'org', 'org/team-b', 'org/team-b@latest/'])
      expect(await entries('trees', { marker: start }, team)).toEqual(trees);
    for (const bucket of ['files', 'trees']) {
      for (const prefix of ['org/other/', 'org/team-b', 'org@1/'])
        expect(await team.outcome(bucket, { query: { prefix } }), prefix).toBe('403 AccessDenied');
    }
    const marker = 'org@latest/a//@1.0123456789abcdef';
    expect(await team.outcome('trees', { query: { marker } })).toBe('403 AccessDenied');
    team.close();
  });
});
