// End-to-end test on real input: stores files of this checkout's node_modules with `cairn put`, restarts the server,
// and reads each back byte for byte. A second put uploads nothing.

import { readdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it } from 'vitest';
import { type Digest, parseHash, toDigest } from '../../src/base/digest.js';
import { connect } from '../../src/client/client.js';
import { type CairnServerProcess, runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { projectRoot } from '../support/runner/project-root.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';

/** How many files are compared in one batch. */
const comparedCountMax = 500;

const directory = suiteDirectory('e2e');
let server: CairnServerProcess;

beforeAll(async () => {
  server = await startCairnServer(['--data', join(directory, 'data')]);
});

afterAll(() => server.stop());

/** Every fourth file, except those in dot directories, which tools write to while they run. */
async function listFiles(): Promise<string[]> {
  const entries = await readdir(join(projectRoot, 'node_modules'), { recursive: true, withFileTypes: true });
  const paths = entries.filter((entry) => entry.isFile()).map((entry) => join(entry.parentPath, entry.name));
  const lasting = paths.filter((path) => !/node_modules\/\.(?!bin|package-lock)/.test(path)).sort();
  return lasting.filter((_, i) => i % 4 === 0);
}

interface PutLine {
  readonly digest: Digest;
  readonly path: string;
}

function parseLine(line: string): PutLine {
  const [, hash, size, path] = /^(\S+) (\d+) (.*)$/.exec(line)!;
  return { digest: toDigest(parseHash(hash!), Number(size)), path: path! };
}

async function changedFiles(lines: readonly PutLine[]): Promise<string[]> {
  const client = connect(server.url);
  const changed: string[] = [];
  for (let start = 0; start < lines.length; start += comparedCountMax) {
    const run = lines.slice(start, start + comparedCountMax);
    const blobs = await client.readBatch(run.map(({ digest }) => digest));
    const files = await Promise.all(run.map(({ path }) => readFile(path)));
    for (const [i, file] of files.entries()) {
      if (blobs[i] === undefined || Buffer.compare(file, blobs[i]) !== 0) changed.push(run[i]!.path);
    }
  }
  client.close();
  return changed;
}

describe('node_modules', () => {
  it('is stored, survives a restart and reads back intact; a second put uploads nothing', async () => {
    const paths = await listFiles();
    const list = join(directory, 'list');
    await writeFile(list, paths.join('\0'));
    const put = async () => {
      const finished = await runCairn(['put', '-0', '--files-from', list], { server: server.url });
      expect(finished.code, finished.stderr).toBe(0);
      console.log(finished.stderr.trim());
      return finished;
    };

    const first = await put();
    const lines = first.stdout.trimEnd().split('\n').map(parseLine);
    expect(lines.map(({ path }) => path)).toEqual(paths);

    expect(await server.stop()).toBe(0);
    server = await startCairnServer(['--data', join(directory, 'data')]);
    expect(await changedFiles(lines)).toEqual([]);

    const second = await put();
    expect(second.stdout).toBe(first.stdout);
    expect(second.stderr).toContain(`put ${paths.length} files: 0 uploaded`);

    const listed = await runCairn(['ls'], { server: server.url });
    const wanted = new Set(
      lines.filter(({ digest }) => digest.size > 0).map(({ digest }) => Buffer.from(digest.hash).toString('hex')),
    );
    expect(listed.stdout.trimEnd().split('\n')).toHaveLength(wanted.size);
  });
});
