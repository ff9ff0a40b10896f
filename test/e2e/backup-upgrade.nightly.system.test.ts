// Backup repositories that the last release has written, or continues to write.

import { readdir, readFile, rm, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { expect, it } from 'vitest';
import { concatBytes } from '../../src/base/bytes.js';
import { startSeaweed, weedProgram } from '../support/bucket/seaweedfs.js';
import { compressibleBytes } from '../support/content/converted-blobs.js';
import { runCairn, startCairnServer } from '../support/processes/cairn-process.js';
import { compileRelease, findRelease } from '../support/releases/released-program.js';
import { describeWith } from '../support/runner/shared.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

type Run = (...args: string[]) => Promise<string>;

interface Setup {
  readonly directory: string;
  /** Both expect success, and return the output. */
  readonly old: Run;
  readonly current: Run;
  /** Returns the content of the file `day` in a snapshot. */
  dayIn(run: Run, repository: string, at: number): Promise<string>;
  setDay(day: string): Promise<void>;
}

/** A server of the last release, with a compressed and a chunked blob. */
function withServer(program: string, env: Record<string, string>, body: (setup: Setup) => Promise<void>) {
  return withDirectory(async (directory) => {
    const server = await startCairnServer(['--data', join(directory, 'data'), '--workers', '0'], { program });
    const runner =
      (program: string | undefined): Run =>
      async (...args) => {
        const { code, stdout, stderr } = await runCairn(args, { server: server.url, program, env, ownProcess: true });
        expect(code, stderr).toBe(0);
        return stdout;
      };
    const [old, current] = [runner(program), runner(undefined)];
    const setDay = async (body: string) => void (await fetch(`${server.url}/files/day`, { method: 'PUT', body }));
    const dayIn = async (run: Run, repository: string, at: number) => {
      const data = join(directory, 'restored');
      await rm(data, { recursive: true, force: true });
      await run('restore', repository, '--at', String(at), '--data', data);
      const restored = await startCairnServer(['--data', data, '--workers', '0']);
      return fetch(`${restored.url}/files/day`)
        .then((response) => response.text())
        .finally(() => restored.stop());
    };
    try {
      const version = compressibleBytes(seededRandom(1), 2_200_000);
      for (const bytes of [version, concatBytes([version, Buffer.from('more')])]) {
        await writeFile(join(directory, 'blob'), bytes);
        await old('put', join(directory, 'blob'));
      }
      expect(await old('gc')).toContain('saved');
      await body({ directory, old, current, dayIn, setDay });
    } finally {
      await server.stop();
    }
  });
}

const numbersIn = async (run: Run, repository: string) => (await run('backup', repository, '--list')).match(/^\d+/gm);

describeWith('a repository of the last release', 'the git history', findRelease('0.11.0'), (release) => {
  it('restores as it is, and survives lost metadata after its next backup, whatever that release does later', async () =>
    withServer(await compileRelease(release), {}, async ({ directory, old, current, dayIn, setDay }) => {
      const repository = join(directory, 'repository');
      const list = join(repository, 'snapshots');
      const loseMetadata = () => writeFile(join(repository, 'meta/CURRENT'), '');
      await setDay('one');
      await old('backup', repository);
      // Releases before 0.10.0 wrote no list.
      await rm(list);
      expect(await dayIn(current, repository, 1)).toBe('one');
      expect(await readdir(repository)).not.toContain('snapshots');
      await setDay('two');
      await current('backup', repository);
      await loseMetadata();
      expect(await dayIn(current, repository, 1)).toBe('one');
      expect(await dayIn(old, repository, 2)).toBe('two');

      await setDay('three');
      await old('backup', repository, '--keep-last', '2');
      expect(await numbersIn(current, repository)).toEqual(['3', '2']);

      // The list is outdated when the metadata is lost.
      const outdated = await readFile(list);
      for (const day of ['four', 'five']) {
        await setDay(day);
        await old('backup', repository, '--keep-last', '3');
      }
      await writeFile(list, outdated);
      await loseMetadata();
      expect(await numbersIn(current, repository)).toEqual(['5', '4', '3']);
      expect(await dayIn(current, repository, 4)).toBe('four');
      await current('backup', repository, '--keep-last', '2');
      expect(await dayIn(current, repository, 5)).toBe('five');
      await old('backup', repository, '--check');
      await current('backup', repository, '--check', '--whole');
    }));

  describeWith('in a bucket', 'SeaweedFS', weedProgram, (weed) => {
    it('is written by both releases in turn', async () => {
      const bucket = await startSeaweed(weed);
      await withServer(await compileRelease(release), bucket.variables, async ({ old, current, dayIn, setDay }) => {
        const repository = 's3://cairn/backups';
        for (const [at, [writer, reader]] of (
          [
            [old, current],
            [current, old],
            [old, current],
          ] as const
        ).entries()) {
          await setDay(`day ${at}`);
          await writer('backup', repository, '--keep-last', '2');
          expect(await dayIn(reader, repository, at + 1)).toBe(`day ${at}`);
        }
        expect(await numbersIn(current, repository)).toEqual(['3', '2']);
        await current('backup', repository, '--check');
      }).finally(() => bucket.stop());
    });
  });
});
