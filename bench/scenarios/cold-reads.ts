// Compares reads of one executable in each of its stored forms: plain, as every hot blob is, compressed, and chunked.

import { execFile } from 'node:child_process';
import { readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import { hashHex } from '../../src/base/digest.js';
import { digestBlob } from '../../src/lib/blake3/hasher.js';
import { concurrently, type Effort, type Scenario, type Subject } from '../harness.js';
import { curl, put, rangeScript, wrkSubject } from '../load.js';
import { cairn, closeAll, type ServerProcess, spawnCairn } from '../processes.js';
import { missingPrograms } from '../programs.js';
import { compare } from '../report.js';
import { defaultThreads } from '../servers.js';

const mib = 2 ** 20;
const [smallBytes, rangeBytes] = [4096, 65_536];
const pathOf = (bytes: Uint8Array) => `/blobs/${hashHex(digestBlob(bytes).hash)}`;

interface Form {
  readonly name: string;
  readonly server: ServerProcess;
  readonly isConverted: boolean;
}

export interface ColdReadsSize {
  readonly seconds: number;
  /** How often a run downloads the blob. */
  readonly downloads: number;
}

export async function coldReads(
  directory: string,
  executable: string,
  size: ColdReadsSize,
  effort: Effort,
): Promise<string> {
  const large = await readFile(executable);
  // Together they are larger than the caches of decompressed blocks.
  const small = Array.from({ length: Math.floor(large.length / smallBytes) }, (_, index) =>
    large.subarray(index * smallBytes, (index + 1) * smallBytes),
  );
  const paths = small.map(pathOf);
  const forms: Form[] = [];
  const add = async (name: string, isConverted: boolean, ...flags: string[]) => {
    const server = await spawnCairn(join(directory, `${forms.length}`), [defaultThreads, ...flags]);
    forms.push({ name, server, isConverted });
    await put(server.url + pathOf(large), large);
    if (name !== 'chunked')
      await concurrently(32, small.length, (index) => put(server.url + paths[index], small[index]!));
    if (isConverted) await promisify(execFile)(process.execPath, [cairn, 'gc', '--server', server.url]);
  };
  try {
    await add('plain', false);
    await add('compressed', true, '--no-chunk-sharing');
    await add('chunked', true);
    const scenario = (title: string, about: string, unit: 'MiB' | 'requests', subjects: Subject[]): Scenario => {
      const missing = missingPrograms([unit === 'MiB' ? 'curl' : 'wrk']);
      return {
        title: `Stored forms: ${title}`,
        about,
        unit,
        missing,
        baselineCount: 1,
        close: async () => {},
        subjects: missing.length > 0 ? [] : subjects,
      };
    };
    const script = async (name: string, text: string) => {
      await writeFile(join(directory, name), `math.randomseed(1)\n${text}\n`);
      return join(directory, name);
    };
    const load = ({ name, server }: Form, script: string, label = name) => ({
      ...wrkSubject(label, { url: server.url + pathOf(large), connections: 64, seconds: size.seconds, script }),
      server,
    });
    const download = ({ name, server }: Form, label = name, headers: string[] = []): Subject => ({
      name: label,
      server,
      async run() {
        for (let i = 0; i < size.downloads; i++) await curl(server.url + pathOf(large), undefined, headers);
        return (size.downloads * large.length) / mib;
      },
    });
    const ranges = await script('ranges.lua', rangeScript(large.length, rangeBytes));
    const oneOf = (name: string, some: readonly string[]) =>
      script(
        name,
        `paths = { "${some.join('", "')}" }\nrequest = function() return wrk.format("GET", paths[math.random(#paths)]) end`,
      );
    const anySmall = await oneOf('small.lua', paths);
    const fewSmall = await oneOf(
      'few.lua',
      paths.filter((_, index) => index % 30 === 0),
    );
    const converted = forms.filter(({ isConverted }) => isConverted);
    const zstd = ['Accept-Encoding: zstd, identity;q=0.5'];
    const scenarios = [
      scenario(
        `GET of an executable of ${Math.round(large.length / mib)} MiB`,
        'All servers have their default workers, and their files are in the page cache. New and hot blobs are plain. A cold blob is chunked, and its chunks are compressed; without chunk sharing it is only compressed. The client is curl, which does not decompress.',
        'MiB',
        [
          ...forms.map((form) => download(form)),
          ...converted.map((form) => download(form, `${form.name}, sent as zstd`, zstd)),
        ],
      ),
      scenario(
        'ranges of 64 KiB anywhere in it',
        'The client is wrk, with 64 connections.',
        'requests',
        forms.map((form) => load(form, ranges)),
      ),
      scenario(
        `GETs of its ${small.length.toLocaleString('en-US')} pieces of 4 KiB, as blobs`,
        'In random order. Blobs that are read again soon come from the cache of decompressed blocks.',
        'requests',
        [
          ...forms.slice(0, -1).map((form) => load(form, anySmall)),
          load(converted[0]!, fewSmall, 'compressed, a thirtieth of them'),
        ],
      ),
    ];
    const sections: string[] = [];
    for (const each of scenarios) sections.push(await compare(each, effort));
    return sections.join('\n');
  } finally {
    await closeAll(forms.map(({ server }) => server));
  }
}
