// Chunked uploads with the browser client, running in Node.

import { randomFillSync } from 'node:crypto';
import { afterEach, beforeEach, describe, expect, it, onTestFinished, vi } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { FileClient } from '../../../src/client/browser/browser-file-client.js';
import { connect } from '../../../src/client/browser/connect.js';
import { type FileToStore, storeFiles } from '../../../src/client/browser/store-files.js';
import type { ManagingClient } from '../../../src/client/managing-client.js';
import { RetentionClient } from '../../../src/client/services/retention-client.js';
import { startTeams } from '../../support/access/teams.js';
import { type Served, serve, WatchedStore } from '../../support/servers/served.js';
import { testDirectory } from '../../support/servers/tiers.js';
import { seededRandom } from '../../support/simulation/random.js';

let served: Served;
let blobs: ManagingClient;
let files: FileClient;

beforeEach(async () => {
  served = await serve(new WatchedStore());
  blobs = connect(served.url);
  files = new FileClient({ addresses: [served.url] });
});

afterEach(async () => {
  blobs.close();
  files.close();
  await served.server.close();
});

/** Stores the files, and returns their outcomes and the number of bytes uploaded. */
async function send(...all: readonly FileToStore[]) {
  const ended = new Map<string, CairnError | undefined>();
  const bytes = { uploaded: 0, present: 0 };
  await storeFiles({ blobs, files }, all, {
    onFile: ({ name }, error) => ended.set(name, error),
    onBytes(count, how) {
      bytes[how] += count;
    },
  });
  return { ended, ...bytes };
}

const named = (name: string, ...content: readonly (string | Uint8Array<ArrayBuffer>)[]): FileToStore => ({
  name,
  content: new Blob([...content], { type: 'text/x-test' }),
});

describe('storeFiles', () => {
  it('produces the same chunks as a regular upload', async () => {
    const large = new Uint8Array(seededRandom(1).bytes(5_000_000));
    const sent = await send(named('a/empty'), named('a/small', 'hello'), named('large', large));
    expect(sent).toEqual({
      ended: new Map([
        ['a/empty', undefined],
        ['a/small', undefined],
        ['large', undefined],
      ]),
      uploaded: 5_000_005,
      present: 0,
    });
    const uploaded = await files.upload('uploaded', large);
    const [byChunks, whole] = await Promise.all([
      files.info((await files.find('large'))!.file_id),
      files.info(uploaded.file_id),
    ]);
    expect(byChunks.manifest).toBe(whole.manifest);
    expect(byChunks.content_type).toBe('text/x-test');
    expect(Buffer.from(await files.download(byChunks.file_id)).equals(large)).toBe(true);
  });

  it('uploads only the changed chunks of an edited file, and none of an unchanged one', async () => {
    const start = new Uint8Array(4_000_000);
    randomFillSync(start);
    await send(named('log', start));
    const again = await send(named('log', start));
    expect([again.uploaded, again.present]).toEqual([0, 4_000_000]);
    const longer = await send(named('log', start, 'one line more'));
    expect(longer.uploaded).toBeLessThan(2_500_000);
    expect(longer.uploaded + longer.present).toBe(4_000_013);
    expect(await files.find('log')).toMatchObject({ version: 2, file_size: 4_000_013 });
  });

  it('leaves no blobs behind when the file is deleted', async () => {
    await send(named('gone', seededRandom(2).bytes(3_000_000) as Uint8Array<ArrayBuffer>));
    await files.delete((await files.find('gone'))!.file_id);
    await served.server.runTasks();
    expect((await blobs.usage()).blobs).toBe(0);
  });

  it('loses nothing to a concurrent garbage collection', async () => {
    const large = seededRandom(3).bytes(12_000_000) as Uint8Array<ArrayBuffer>;
    const collector = await blobs.retention();
    const collect = async () => {
      for await (const _ of collector.collect());
    };
    const collections: Promise<void>[] = [];
    await storeFiles({ blobs, files }, [named('film', large)], {
      onBytes: () => void collections.push(collect()),
    });
    await Promise.all(collections);
    expect(await files.find('film')).toMatchObject({ file_size: 12_000_000 });
  });

  it('uploads chunks again that were collected after the hold was lost', async () => {
    const large = seededRandom(4).bytes(3_000_000) as Uint8Array<ArrayBuffer>;
    const retention = await blobs.retention();
    // Simulates losing the connection that carries the hold.
    vi.spyOn(retention, 'holdParts').mockResolvedValueOnce(() => {});
    vi.spyOn(blobs, 'retention').mockResolvedValue(retention);
    vi.spyOn(files, 'addStored').mockImplementationOnce(async (...file) => {
      for await (const _ of retention.collect());
      return files.addStored(...file);
    });
    expect(await send(named('film', large))).toEqual({
      ended: new Map([['film', undefined]]),
      uploaded: 3_000_000,
      present: 0,
    });
    expect(files.addStored).toHaveBeenCalledTimes(3);
    expect(Buffer.from(await files.download((await files.find('film'))!.file_id)).equals(large)).toBe(true);
  });

  it('reports a file that cannot be stored, and stores the others', async () => {
    const unreadable = {
      name: 'unreadable',
      content: Object.assign(new Blob(['x']), {
        slice: () => ({ arrayBuffer: () => Promise.reject(new Error('changed')) }),
      }),
    };
    const { ended } = await send(named('\0', 'no name'), unreadable as unknown as FileToStore, named('good', 'good'));
    expect([...ended].map(([name, error]) => [name, error?.code]).sort()).toEqual([
      ['\0', 'invalid_argument'],
      ['good', undefined],
      ['unreadable', 'failed_precondition'],
    ]);
    expect((await files.list()).files.map(({ file_name }) => file_name)).toEqual(['good']);
  });

  it.each([{ name: 'text', content: 'no Blob' as unknown as Blob }, named('\0', 'no name')])(
    'rejects without onFile, after it has stored the other files: $name',
    async (bad) => {
      await expect(storeFiles({ blobs, files }, [bad, named('good', 'good')])).rejects.toMatchObject({
        code: 'invalid_argument',
      });
      expect((await files.list()).files.map(({ file_name }) => file_name)).toEqual(['good']);
    },
  );

  it.each([500_000, 3_000_000])(
    'stores the files that fit a quota, and then rejects for one of %i bytes',
    async (size) => {
      const teams = await startTeams(await testDirectory());
      const own = connect(teams.url, { token: teams.root.token });
      onTestFinished(() => {
        own.close();
        return teams.close();
      });
      await (await own.access()).setNamespace({ namespace: 'web', quotaBytes: 100_000 });
      const all = [named('web/a', 'a'), named('web/film', new Uint8Array(size)), named('web/b', 'b')];
      const ended: Record<string, string | undefined> = {};
      const storing = storeFiles({ blobs: own, files: await own.files() }, all, {
        onFile: ({ name }, error) => Object.assign(ended, { [name]: error?.reason ?? 'stored' }),
      });
      await expect(storing).rejects.toMatchObject({ code: 'no_space', reason: 'over_quota' });
      expect(ended).toEqual({ 'web/a': 'stored', 'web/film': 'over_quota', 'web/b': 'stored' });
      expect(await teams.root.get('/files/web/b')).toBe('b');
      const afterOtherError = storeFiles({ blobs: own, files: await own.files() }, [named('', 'a'), all[1]!]);
      await expect(afterOtherError).rejects.toMatchObject({ code: 'no_space' });
    },
  );

  it('stops at once if the disk is full', async () => {
    vi.spyOn(files, 'checkQuota').mockRejectedValue(new CairnError('no_space', 'the disk is full'));
    await expect(send(named('film', new Uint8Array(3_000_000)), named('b', 'b'))).rejects.toMatchObject({
      code: 'no_space',
    });
    expect((await files.list()).files).toEqual([]);
  });

  it.each([1, 8])(
    'leaves connections free during eight calls of %i clients, and cancels them separately',
    async (count) => {
      const holds = vi.spyOn(RetentionClient.prototype, 'holdParts');
      const clients = Array.from({ length: count }, () => connect(served.url));
      onTestFinished(() => {
        holds.mockRestore();
        for (const client of clients) client.close();
      });
      const openHolds = () => holds.mock.calls.filter(([options]) => !options?.signal?.aborted).length;
      const [picked, canceled] = [Promise.withResolvers<void>(), new AbortController()];
      let begunCount = 0;
      async function* pick(name: string) {
        begunCount += 1;
        await picked.promise;
        yield named(name, name);
      }
      const calls = Promise.allSettled(
        Array.from({ length: 8 }, (_, i) =>
          storeFiles({ blobs: clients[i % count]!, files }, pick(`${i}`), {
            signal: i === 1 ? canceled.signal : undefined,
          }),
        ),
      );
      await expect.poll(() => begunCount).toBe(8);
      canceled.abort();
      expect(openHolds()).toBe(2);
      picked.resolve();
      await calls;
      expect((await files.list()).files.map(({ file_name }) => file_name).join('')).toBe('0234567');
      expect(openHolds()).toBe(0);
    },
  );

  it('stops when it is canceled', async () => {
    const left = AbortSignal.abort();
    await expect(storeFiles({ blobs, files }, [named('a', 'b')], { signal: left })).rejects.toMatchObject({
      code: 'canceled',
    });
  });
});
