import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { runCairn, startCairnServer } from '../../support/processes/cairn-process.js';
import { seededRandom } from '../../support/simulation/random.js';

it('prints total and exclusive bytes for each name, and the sum', async () => {
  const work = mkdtempSync(join(tmpdir(), 'cairn-du-'));
  const server = await startCairnServer(['--data', join(work, 'data')]);
  const run = (...args: string[]) =>
    runCairn(args, { server: server.url, env: { XDG_CACHE_HOME: join(work, 'cache') } });
  try {
    expect((await run('du')).stdout).toBe('0 B\t0 B\ttotal\n');
    const docs = join(work, 'docs');
    mkdirSync(docs);
    // Small enough to be one chunk, which the tree and the file share.
    writeFileSync(join(docs, 'film'), seededRandom(1).bytes(100 << 10));
    await run('sync', docs, '--name', 'docs');
    await run('file', 'put', join(docs, 'film'));
    writeFileSync(join(docs, 'more'), seededRandom(2).bytes(50 << 10));
    await run('sync', docs, '--name', 'docs');
    const { stdout } = await run('du');
    expect(stdout).toMatch(
      /^150\.\d KiB\t50\.\d KiB\ttree\tdocs\n100\.\d KiB\t\d+ B\tfile\tfilm\n150\.\d KiB\t50\.\d KiB\ttotal\n$/,
    );
    const lines = (await run('du', '--json')).stdout
      .trimEnd()
      .split('\n')
      .map((line) => JSON.parse(line));
    expect(lines.map(({ kind, name }) => [kind, name])).toEqual([
      ['tree', 'docs'],
      ['file', 'film'],
      ['total', undefined],
    ]);
    expect(lines[2].bytes).toBe(lines[0].bytes + lines[1].aloneBytes);
  } finally {
    await server.stop();
    rmSync(work, { recursive: true });
  }
});
