// Stores the same odd names in Cairn and in MinIO, and compares their responses to random listings, ranges and conditions. Where
// MinIO departs from Amazon's documentation, this file avoids the case, and `list-objects.integration` has it.

import { afterAll, beforeAll, expect } from 'vitest';
import { startTeams, type Teams } from '../../support/access/teams.js';
import { type Minio, minioProgram, startMinio } from '../../support/bucket/minio.js';
import { S3Client, type S3Request } from '../../support/protocols/s3-client.js';
import { describeWith } from '../../support/runner/shared.js';
import { suiteDirectory } from '../../support/runner/suite-directory.js';
import { itRandom, roundsFor } from '../../support/simulation/it-random.js';
import type { SeededRandom } from '../../support/simulation/random.js';
import { beginningOf, clientOf, storeOddNames } from './odd-names.js';

const directory = suiteDirectory('s3-oracle');

async function pagesOf(client: S3Client, bucket: string, query: S3Request['query']) {
  const pages = [];
  for await (const { objects, folders, field } of client.pages(bucket, query)) {
    const fields = ['Name', 'Prefix', 'KeyCount', 'MaxKeys', 'EncodingType'].map(field);
    // MinIO may end a listing with an empty page.
    if (pages.length === 0 || objects.length + folders.length > 0)
      pages.push({ objects: objects.map(({ key, size }) => `${key} ${size}`), folders, fields });
  }
  return pages;
}

/** Returns a function that makes the same request with a server's own ETag and time. */
function randomRead(random: SeededRandom, size: number): (etag: string, time: number) => S3Request {
  const [first, length] = [random.between(0, size + 1), random.between(0, size + 1)];
  const range = random.pick([undefined, `bytes=${first}-${first + length}`, `bytes=${first}-`, `bytes=-${length + 1}`]);
  const method = random.pick(['GET', 'GET', 'HEAD']);
  const isSatisfiable = first < size;
  // Amazon defines the order of the conditions within these pairs only.
  const pair = random.pick([[], ['if-match', 'if-unmodified-since'], ['if-none-match', 'if-modified-since']]);
  const [matches, isLater] = [random.chance(0.5), random.pick([-5000, 0, 5000])];
  const used = pair.filter(() => random.chance(0.7));
  // MinIO lets the date decide although the ETag differs, and checks a range before the conditions.
  if (used.length === 2 && used[0] === 'if-none-match' && !matches) used.pop();
  const hasRange = range !== undefined && (isSatisfiable || (used.length === 0 && !range.startsWith('bytes=-')));
  return (etag, time) => {
    const condition = (name: string) =>
      name.endsWith('match') ? (matches ? etag : '"other"') : new Date(time + isLater).toUTCString();
    return {
      method,
      headers: { ...(hasRange && { range }), ...Object.fromEntries(used.map((name) => [name, condition(name)])) },
    };
  };
}

async function read(client: S3Client, target: string, requestFor: ReturnType<typeof randomRead>) {
  const { etag = '"none"', 'last-modified': time } = (await client.send(target, { method: 'HEAD' })).headers;
  const { status, code, text, headers } = await client.send(target, requestFor(etag, time ? Date.parse(time) : 0));
  return status < 300
    ? { status, text, range: headers['content-range'], length: headers['content-length'] }
    : { status, code };
}

describeWith('beside MinIO', 'MinIO', minioProgram, (program) => {
  let minio: Minio;
  let teams: Teams;
  let cairn: S3Client;
  let oracle: S3Client;

  beforeAll(async () => {
    [minio, teams] = await Promise.all([startMinio(program), startTeams(directory)]);
    const { AWS_ACCESS_KEY_ID: accessKeyId = '', AWS_SECRET_ACCESS_KEY: secretAccessKey = '' } = minio.variables;
    [cairn, oracle] = [clientOf(teams, teams.root), new S3Client(minio.url, { accessKeyId, secretAccessKey })];
    for (const bucket of ['files', 'trees']) await oracle.send(bucket, { method: 'PUT' });
  });
  afterAll(async () => {
    cairn.close();
    oracle.close();
    await Promise.all([minio.stop(), teams.close()]);
  });

  itRandom('gives the same responses', roundsFor({ usual: 4, all: 40 }), async (random) => {
    const folder = `seed-${random.seed}/`;
    const stored = await storeOddNames(teams.root, random, folder);
    const puts = [...stored].map(([target, body]) => oracle.outcome(target, { method: 'PUT', body }));
    expect(new Set(await Promise.all(puts))).toEqual(new Set(['200']));
    for (let count = 0; count < 20; count++) {
      const bucket = random.pick(['files', 'trees']);
      const keys = [...stored.keys()].flatMap((each) => (each.startsWith(bucket) ? each.slice(6) : []));
      const prefix = beginningOf(random, keys, folder);
      const delimiter = random.pick([undefined, '/']);
      // MinIO refuses a start outside the prefix. After one in a deeper folder, it can repeat that folder or list nothing.
      const starts = keys.filter((key) => key.startsWith(prefix) && !key.includes('/', prefix.length));
      const start = starts.length > 0 && random.chance(0.4) ? random.pick(starts) : undefined;
      // MinIO lists a prefix that is a key as that key alone, if it is asked for one.
      const sizes = keys.includes(prefix) ? [2, 1000] : [1, 2, 5, 1000];
      const query = {
        prefix,
        delimiter,
        'max-keys': `${random.pick(sizes)}`,
        'encoding-type': random.pick([undefined, 'url']),
        ...(random.chance(0.5) ? { marker: start } : { 'list-type': '2', 'start-after': start }),
      };
      const [ours, theirs] = await Promise.all([cairn, oracle].map((client) => pagesOf(client, bucket, query)));
      expect(ours, `${bucket} ${JSON.stringify(query)}`).toEqual(theirs);

      const key = `${bucket}/${random.pick(keys)}`;
      const target = random.chance(0.1) ? `${key}x` : key;
      const request = randomRead(random, stored.get(key)!.length);
      const [ourRead, theirRead] = await Promise.all([cairn, oracle].map((client) => read(client, target, request)));
      expect(ourRead, `${target} ${JSON.stringify(request('"own"', 0))}`).toEqual(theirRead);
    }
  });
});
