// Sessions beside each other in a quota: live, idle and copied.

import { join } from 'node:path';
import { expect, it, onTestFinished } from 'vitest';
import { ByteBudget } from '../../../../src/base/async/byte-budget.js';
import { deferred } from '../../../../src/base/async/deferred.js';
import { CairnError, errorCode } from '../../../../src/base/errors.js';
import { fileLimits } from '../../../../src/base/limits/file.js';
import { LevelKv } from '../../../../src/meta/level-kv.js';
import { FileService } from '../../../../src/names/file/file-service.js';
import {
  copiedUploadLifetimeMilliseconds,
  uploadGroupSessionsCountMax,
} from '../../../../src/names/file/session/upload-creator.js';
import { type CreateUploadOptions, UploadSessions } from '../../../../src/names/file/session/upload-sessions.js';
import type { UploadInfo } from '../../../../src/names/file/upload-rows.js';
import { NameQuotas } from '../../../../src/names/namespace/name-quotas.js';
import { countNamedBytes } from '../../../../src/names/namespace/named-bytes.js';
import { ManualClock } from '../../../support/manual-clock.js';
import { MemoryStaging } from '../../../support/memory-staging.js';
import { MemoryStore } from '../../../support/memory-store.js';
import { noWriteHooks } from '../../../support/no-hooks.js';
import { seededRandom } from '../../../support/random.js';
import { suiteDirectory } from '../../../support/suite-directory.js';
import { withoutDeletions } from '../../../support/without-deletions.js';

const directory = suiteDirectory('upload-creator');
let count = 0;
const random = seededRandom(1);
const size = 60_000;
const content = random.bytes(size);
const idle = fileLimits.uploadIdleMilliseconds;

async function start(quotaBytes: number, countMilliseconds = 0) {
  const kv = await LevelKv.open({ directory: join(directory, `${++count}`), nodeId: 'test' });
  onTestFinished(() => kv.close());
  const clock = new ManualClock();
  const used = () => countNamedBytes(kv, clock, 'team');
  const catalog = {
    all: [{ namespace: 'team', quotaBytes, isPublic: false, isWriteOnce: false }],
    isWriteOnce: () => false,
  };
  const deps = {
    ...noWriteHooks,
    rules: new NameQuotas({ catalog, clock, count: () => used().finally(() => clock.advance(countMilliseconds)) }),
    store: new MemoryStore(),
    retention: withoutDeletions(kv),
    staging: new MemoryStaging(),
    chunking: { kind: 'fixed', chunkBytes: 4096 } as const,
    budget: new ByteBudget(64 << 20),
    isShared: () => false,
    kv,
    clock,
    random,
  };
  const [sessions, files] = [new UploadSessions(deps), new FileService(deps)];
  const create = (name: string, options?: CreateUploadOptions) => sessions.create(`team/${name}`, size, options);
  const stream = ({ uploadId, offset, sender }: UploadInfo, pieces: () => AsyncGenerator<Uint8Array>) =>
    sessions.append(uploadId, offset, pieces(), { sender });
  const send = (session: UploadInfo, end: number) =>
    stream(session, async function* () {
      yield content.subarray(session.offset, end);
    });
  const listed = async () => (await sessions.list()).items.map(({ uploadId }) => uploadId);
  async function finish(session: UploadInfo) {
    const file = await sessions.complete((await send(session, size)).uploadId);
    expect(Buffer.compare(await files.openVersion(file).read({ start: 0, end: size }), content)).toBe(0);
    return file;
  }
  /** Lets time pass whenever the work sleeps. */
  async function waited<T>(work: Promise<T>, meanwhile?: () => Promise<unknown>): Promise<T> {
    let isDone = false;
    void Promise.allSettled([work]).then(() => {
      isDone = true;
    });
    while (!isDone) {
      await used();
      if (clock.waiting === 0) continue;
      await meanwhile?.();
      clock.advance(idle / 20);
    }
    return work;
  }
  return { clock, sessions, files, used, create, stream, send, listed, finish, waited };
}

it('counts only what an idle session has received, and resumes it if the rest fits', async () => {
  const { clock, sessions, used, create, send, finish } = await start(100_000);
  const first = await send(await create('a'), 5000);
  expect([await used(), await create('b').catch(errorCode)]).toEqual([size, 'no_space']);
  clock.advance(idle);
  expect(await used()).toBe(5000);
  const second = await create('b');
  expect(await send(first, 6000).catch(errorCode)).toBe('no_space');
  await sessions.abort(second.uploadId);
  const resumed = await send(first, 6000);
  expect(await create('b').catch(errorCode)).toBe('no_space');
  await finish(resumed);
});

it('does not count an idle session twice during the pause after a slow count', async () => {
  const { clock, create, finish } = await start(size, idle / 2);
  const session = await create('a');
  clock.advance(idle);
  await finish(session);
});

it('keeps the reservation of a slow part, and saves nothing of a stalled one that has lost it', async () => {
  const { clock, used, create, stream } = await start(100_000);
  const part = stream(await create('a'), async function* () {
    for (let step = 0; step < 4; step++) {
      clock.advance(idle / 2);
      yield content.subarray(0, 1000);
    }
    expect(await used()).toBe(size);
    clock.advance(idle);
    await create('b');
    yield content.subarray(0, 50_000);
  });
  expect([await part.catch(errorCode), await used()]).toEqual(['no_space', size + 4000]);
});

it('deletes a session that has saved bytes of a damaged part', async () => {
  const { clock, create, stream, listed } = await start(size);
  const part = stream(await create('a'), async function* () {
    clock.advance(idle / 2);
    yield content;
    throw new CairnError('digest_mismatch', 'damaged');
  });
  expect([await part.catch(errorCode), await listed()]).toEqual(['digest_mismatch', []]);
});

it.each([true, false])(
  'starts over at once in a quota that takes the file only once; with a copy: %s',
  async (copies) => {
    const { used, create, send, listed, finish, waited } = await start(size);
    const killed = await send(await create('a'), 50_000);
    const again = await waited(create('a', { copyOf: copies ? killed : undefined }));
    expect(again.offset).toBe(copies ? 50_000 : 0);
    await finish(again);
    expect([await used(), await listed()]).toEqual([size, []]);
  },
);

it('does not replace a live session to make a new one fit', async () => {
  const { create, send, finish, waited } = await start(size);
  let live = await send(await create('a'), 5000);
  const refused = waited(create('a', { copyOf: live }), async () => {
    live = await send(live, live.offset + 1);
  });
  expect(await refused.catch(errorCode)).toBe('no_space');
  await finish(live);
});

it('counts a copied session again once its copy is gone, and expires it early', async () => {
  const { clock, sessions, files, used, create, send, listed, finish } = await start(10 * size);
  const source = await send(await create('a'), 5000);
  const copy = await create('a', { copyOf: source, sender: 'b' });
  expect(await create('a', { copyOf: source, sender: 'b' })).toEqual(copy);
  expect([await used(), await listed()]).toEqual([size, [copy.uploadId]]);
  await files.delete((await finish(copy)).fileId);
  clock.advance(copiedUploadLifetimeMilliseconds);
  expect([await used(), await listed()]).toEqual([5000, [source.uploadId]]);
  await sessions.sweep();
  expect(await listed()).toEqual([]);
});

it.each(['b', undefined])('aborts an idle source with its copy only without a sender: %s', async (sender) => {
  const { clock, sessions, create, send, listed } = await start(10 * size);
  const source = await send(await create('a'), 5000);
  clock.advance(idle);
  await sessions.abort((await create('a', { copyOf: source, sender })).uploadId, { sender });
  expect(await listed()).toEqual(sender ? [source.uploadId] : []);
});

it('counts the tails that copies do not share', async () => {
  const { used, create, send } = await start(10 * size);
  const source = await send(await create('a'), 4096 + 3000);
  await create('a', { copyOf: await create('a', { copyOf: source }) });
  expect(await used()).toBe(size + 3000);
  await create('a', { copyOf: source, partBytesMax: 1 });
  expect(await used()).toBe(2 * (size + 3000));
});

it('copies nothing from another name, or from a session that has changed', async () => {
  const { create, send } = await start(10 * size);
  const source = await send(await create('a'), 5000);
  for (const [name, change] of [
    ['b', {}],
    ['a', { offset: 4999 }],
    ['a', { sender: 'other' }],
  ] as const)
    expect(await create(name, { copyOf: { ...source, ...change } })).toMatchObject({ offset: 0 });
});

it('copies the complete chunks of a session without disturbing its part', async () => {
  const { create, send, stream, finish } = await start(10 * size);
  const source = await send(await create('a'), 5000);
  const copied = deferred();
  const part = stream(source, async function* () {
    await copied.promise;
    yield content.subarray(5000, 6000);
  });
  const copy = await create('a', { copyOf: source });
  copied.resolve();
  expect(copy.offset).toBe(4096);
  for (const session of [await part, copy]) await finish(session);
});

it('bounds the sessions of a group, and gives up only idle ones', async () => {
  const { clock, create, listed } = await start(20 * size);
  const joinGroup = () => create('a', { group: 'u_abc' }).catch(errorCode);
  const outcomes = await Promise.all(Array.from({ length: uploadGroupSessionsCountMax + 1 }, joinGroup));
  expect(outcomes.filter((outcome) => outcome === 'conflict')).toHaveLength(1);
  clock.advance(idle);
  expect(await joinGroup()).toMatchObject({ offset: 0 });
  expect(await listed()).toHaveLength(uploadGroupSessionsCountMax);
});
