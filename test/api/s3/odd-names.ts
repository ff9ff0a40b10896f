// Random names and listings that exercise the order and the encoding of keys, and a server to store them in.

import { s3KeysOf } from '../../../src/api/auth/s3-keys.js';
import type { TeamCaller, Teams } from '../../support/access/teams.js';
import { type TestTree, uploadTree } from '../../support/content/upload-tree.js';
import { S3Client, type S3Listing } from '../../support/protocols/s3-client.js';
import type { SeededRandom } from '../../support/simulation/random.js';

/** They lie on both sides of the slash and of `@`, need escapes in XML or a URL, or sort differently in UTF-16. */
const pieces = [
  'a',
  'a',
  'a',
  'b',
  '.',
  '-',
  '0',
  'Z',
  ' ',
  '+',
  '%',
  '%2F',
  '&',
  '<',
  '=',
  '?',
  '#',
  "'",
  'é',
  '\uff5e',
  '😀',
];

function oddPath(random: SeededRandom, depthMax: number): string {
  const segment = () =>
    `${random.pick(['a', 'a', 'b', 'é'])}${random.chance(0.6) ? random.pick(pieces) : ''}${random.pick(['', '', 'a'])}`;
  return Array.from({ length: random.between(1, depthMax) }, () => segment().trimEnd()).join('/');
}

/** No path is the folder of another, which neither a tree nor MinIO could store. */
function oddPaths(random: SeededRandom, count: number): string[] {
  const paths = [...new Set(Array.from({ length: count }, () => oddPath(random, 3)))];
  return paths.filter((path) => !paths.some((other) => other.startsWith(`${path}/`)));
}

/** Stores files and trees below the folder. Returns the contents by `BUCKET/KEY`. */
export async function storeOddNames(
  root: TeamCaller,
  random: SeededRandom,
  folder: string,
): Promise<Map<string, string>> {
  const stored = new Map<string, string>();
  const content = () => Buffer.from(random.bytes(random.pick([0, 1, 20]))).toString('hex');
  const files = oddPaths(random, 25).map((path) => ({ name: folder + path, content: Buffer.from(content()) }));
  await (await root.client.files()).uploadBatch(files);
  for (const { name, content: bytes } of files) stored.set(`files/${name}`, `${bytes}`);
  for (const name of new Set(Array.from({ length: 6 }, () => folder + oddPath(random, 2)))) {
    const tree = Object.fromEntries(oddPaths(random, 6).map((path) => [path, content()]));
    await storeTree(root, name, tree);
    for (const [path, text] of Object.entries(tree)) stored.set(`trees/${name}@latest/${path}`, text);
  }
  return stored;
}

export async function storeTree({ client }: Pick<TeamCaller, 'client'>, name: string, tree: TestTree): Promise<void> {
  await (await client.namedTrees()).set(name, await uploadTree(client, tree));
}

export function clientOf(teams: Teams, { token }: Pick<TeamCaller, 'token'>): S3Client {
  return new S3Client(teams.s3Url, token === undefined ? undefined : s3KeysOf(token));
}

/** The beginning of a key, at least the folder. */
export function beginningOf(random: SeededRandom, keys: readonly string[], folder: string): string {
  const characters = [...random.pick(keys).slice(folder.length)];
  return folder + characters.slice(0, random.pick([0, 1, 2, random.between(0, characters.length)])).join('');
}

export async function wholeListing(pages: AsyncIterable<S3Listing>) {
  const [objects, folders]: [string[], string[]] = [[], []];
  for await (const page of pages) {
    objects.push(...page.objects.map(({ key, size }) => `${key} ${size}`));
    folders.push(...page.folders);
  }
  return { objects, folders };
}
