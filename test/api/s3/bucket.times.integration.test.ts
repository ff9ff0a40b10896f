// The date of a name advances with every change of its content, on each route that serves it.

import { afterAll, beforeAll, beforeEach, expect, it, vi } from 'vitest';
import { startTeams, type Teams } from '../../support/access/teams.js';
import { ask } from '../../support/protocols/http-client.js';
import type { S3Client } from '../../support/protocols/s3-client.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { clientOf, storeTree } from './odd-names.js';

const directory = suiteDirectory('s3-times');
let teams: Teams;
let s3: S3Client;

const pass = (milliseconds: number) => vi.setSystemTime(Date.now() + milliseconds);
const http = (path: string, headers = {}, method = 'GET') =>
  ask('h1', teams.url + path, { method, headers: { authorization: `Bearer ${teams.root.token}`, ...headers } });

beforeAll(async () => {
  // Worker threads would keep the real time.
  teams = await startTeams(directory, { workers: 0 });
  s3 = clientOf(teams, teams.root);
  vi.useFakeTimers({ toFake: ['Date'] });
});
beforeEach(() => pass(1100 - (Date.now() % 1000)));
afterAll(async () => {
  vi.useRealTimers();
  s3.close();
  await teams.close();
});

/** Every tree has the files `a` and `b`, so that a listing has a second page. */
const setTree = (name: string, text: string) => storeTree(teams.root, name, { a: text, b: text });
const removeTree = async (reference: string) => (await teams.root.client.namedTrees()).delete(reference);
const putFile = async (name: string, text: string) =>
  (await (await teams.root.client.files()).upload(name, Buffer.from(text))).file_id;
const move = async (fileId: string, name: string) => (await teams.root.client.files()).rename(fileId, name);

/** Also checks that the listings agree with the read. */
async function datesOf(bucket: string, key: string, path: string) {
  const { text, headers } = await s3.send(`${bucket}/${key}`);
  const date = headers['last-modified']!;
  for (const prefix of ['', key.slice(0, -1), key]) {
    const listed = [];
    for await (const { objects } of s3.pages(bucket, { prefix, 'max-keys': '1' })) listed.push(...objects);
    expect(listed.find((object) => object.key === key)?.time, prefix).toBe(Date.parse(date));
  }
  expect(Date.parse(date)).toBeLessThanOrEqual(Date.now());
  expect(await s3.outcome(`${bucket}/${key}`, { headers: { 'if-unmodified-since': date } })).toBe('200');
  const httpDate = `${(await http(path)).headers['last-modified']}`;
  return { text, date, httpDate, mtime: Number(headers['x-amz-meta-mtime']) };
}

/** Each case stores "bad" under the name, and returns the step that replaces it with "good". */
const cases: Record<string, (name: string) => Promise<() => Promise<unknown>>> = {
  async 'trees: a new version'(name) {
    await setTree(name, 'bad');
    return () => setTree(name, 'good');
  },
  async 'trees: the removal of the latest version'(name) {
    await setTree(name, 'good');
    await setTree(name, 'bad');
    return () => removeTree(`${name}@2`);
  },
  async 'trees: a version after a removal'(name) {
    await setTree(name, 'bad');
    await setTree(name, 'worse');
    await removeTree(`${name}@2`);
    return () => setTree(name, 'good');
  },
  async 'files: a new version'(name) {
    await putFile(name, 'bad');
    return () => putFile(name, 'good');
  },
  async 'files: a restore'(name) {
    const fileId = await putFile(name, 'good');
    await putFile(name, 'bad');
    return async () => (await teams.root.client.files()).restore(fileId, 1);
  },
  async 'files: a swap'(name) {
    const good = await putFile(`${name}-stage`, 'good');
    const bad = await putFile(name, 'bad');
    return () => move(bad, `${name}-old`).then(() => move(good, name));
  },
  async 'files: a version after a move'(name) {
    await move(await putFile(`${name}-stage`, 'bad'), name);
    return () => putFile(name, 'good');
  },
};

it.each(Object.keys(cases).flatMap((change) => [10, 1000].map((gap) => ({ change, gap }))))(
  'advances in $change, $gap ms after the last change',
  async ({ change, gap }) => {
    const [bucket, name] = [change.slice(0, 5), `${change.slice(7).replaceAll(' ', '-')}-${gap}`];
    const [key, path] = bucket === 'trees' ? [`${name}@latest/b`, `/trees/@${name}/b`] : [name, `/files/${name}`];
    const replace = await cases[change]!(name);
    pass(gap);
    const before = await datesOf(bucket, key, path);
    await replace();
    const since = (date: string) => s3.outcome(`${bucket}/${key}`, { headers: { 'if-modified-since': date } });
    for (const _ of ['at once', 'later']) {
      const after = await datesOf(bucket, key, path);
      expect([before.text, after.text]).toEqual(['bad', 'good']);
      expect(after.mtime).toBeGreaterThan(before.mtime);
      expect(await since(before.date)).toBe('200');
      expect((await http(path, { 'if-modified-since': before.httpDate })).status).toBe(200);
      pass(1000);
    }
    const { date, httpDate } = await datesOf(bucket, key, path);
    expect(Date.parse(date)).toBeGreaterThan(Date.parse(before.date));
    expect(Date.parse(httpDate)).toBeGreaterThan(Date.parse(before.httpDate));
    expect(await since(date)).toBe('304');
  },
);

it('stays for a numbered version of a tree, and advances for the day that leads to it', async () => {
  await setTree('numbered', 'good');
  pass(2000);
  await setTree('numbered', 'bad');
  const dateOf = async (version: string) =>
    Date.parse((await s3.send(`trees/numbered@${version}/b`)).headers['last-modified']!);
  const [first, second] = [await dateOf('1'), await dateOf('2')];
  await removeTree('numbered@2');
  pass(2000);
  expect(await dateOf('1')).toBe(first);
  expect(await dateOf('2999-01-01')).toBeGreaterThan(second);
});

it('advances for all versions of a moved file by its name, and stays by its id', async () => {
  const fileId = await putFile('from/file', 'one');
  await putFile('from/file', 'two');
  pass(2000);
  const byId = `/api/v1/files/${fileId}`;
  const date = `${(await http(byId)).headers['last-modified']}`;
  await (await teams.root.client.files()).moveFolder('from/', 'to/');
  const since = { 'if-modified-since': date };
  expect(await s3.outcome('files/to/file', { query: { versionId: '1' }, headers: since })).toBe('200');
  expect([(await http('/files/to/file', since)).status, (await http(byId, since)).status]).toEqual([200, 304]);
  // A write's condition is about the content, which the move has not changed.
  expect((await http('/files/to/file', { 'if-unmodified-since': date }, 'DELETE')).status).toBe(200);
});
