// Fuzzes multipart bodies. The reader rejects a body cleanly, or finds the same parts however the bytes are split. If
// Node's form parser accepts the body too, both must find the same content.

import { expect } from 'vitest';
import { CairnError } from '../../src/base/errors.js';
import { MultipartReader } from '../../src/base/node/multipart-reader.js';
import { formHeaders, formOf } from '../support/protocols/multipart.js';
import { itRandom, roundsFor } from '../support/simulation/it-random.js';
import { randomSplit } from '../support/simulation/random.js';
import { mutateBytes, mutateText, tryDecodeAsync } from './fuzzing.js';

const boundary = formHeaders['content-type'].split('boundary=')[1]!;

interface Part {
  readonly headers: Record<string, string>;
  readonly content: string;
}

function read(pieces: readonly Uint8Array[], prefersWhole: boolean): Promise<Part[] | undefined> {
  async function* body() {
    yield* pieces;
  }
  const reader = new MultipartReader(body(), boundary, (how) => new CairnError('invalid_argument', how));
  return tryDecodeAsync(async () => {
    const parts: Part[] = [];
    for (let part = await reader.next(prefersWhole); part !== undefined; part = await reader.next(prefersWhole)) {
      let content = '';
      for await (const piece of part.body) content += Buffer.from(piece).toString('latin1');
      parts.push({ headers: Object.fromEntries(part.headers), content });
    }
    return parts;
  }, 'invalid_argument');
}

/** The content of all parts, or undefined unless Node parses the body as a form of files. */
async function readByNode(body: Uint8Array<ArrayBuffer>): Promise<string[] | undefined> {
  const form = await new Response(body, { headers: formHeaders }).formData().catch(() => undefined);
  const entries: (string | Blob)[] = [];
  form?.forEach((entry) => void entries.push(entry));
  if (form === undefined || !entries.every((entry) => entry instanceof Blob)) return undefined;
  return Promise.all(entries.map(async (file) => Buffer.from(await file.arrayBuffer()).toString('latin1')));
}

let comparedCount = 0;

itRandom(
  'a damaged form',
  roundsFor({ usual: 200, all: 600 }),
  async (random) => {
    const content = () => mutateText(random, ['some text', `\r\n--${boundary.slice(0, -1)}`, '\r\n\r\n'], '-\r\nxYz');
    const form = formOf(...Array.from({ length: random.between(1, 3) }, () => ({ name: 'a', content: content() })));
    const body = mutateBytes(random, form);
    const parts = await read([body], false);
    expect(await read(randomSplit(random, body, random.pick([1, 7, 200])), random.chance(0.5))).toEqual(parts);
    const theirs = parts && (await readByNode(body));
    // Node also accepts a boundary that is not at the start of a line.
    const boundaries = Buffer.from(body).toString('latin1').split(boundary).length - 1;
    if (parts === undefined || theirs === undefined || boundaries !== parts.length + 1) return;
    expect(parts.map(({ content }) => content)).toEqual(theirs);
    comparedCount++;
  },
  () => expect(comparedCount).toBeGreaterThan(30),
);
