// Sessions beside each other in a quota: live, idle and copied.

import { hash } from 'node:crypto';
import { join } from 'node:path';
import { expect, it, onTestFinished, vi } from 'vitest';
import { ByteBudget } from '../../../../src/base/async/byte-budget.js';
import { CairnError, errorCode } from '../../../../src/base/errors.js';
import { fileLimits } from '../../../../src/base/limits/file.js';
import { digestChunk } from '../../../../src/format/chunk/chunk.js';
import { LevelKv } from '../../../../src/meta/level-kv.js';
import { NamedFiles } from '../../../../src/names/file/named-files.js';
import {
  copiedUploadLifetimeMilliseconds,
  uploadGroupSessionsCountMax,
} from '../../../../src/names/file/session/upload-creator.js';
import { UploadIndex } from '../../../../src/names/file/session/upload-index.js';
import { type CreateUploadOptions, UploadSessions } from '../../../../src/names/file/session/upload-sessions.js';
import type { UploadInfo } from '../../../../src/names/file/upload-rows.js';
import { NameQuotas } from '../../../../src/names/namespace/name-quotas.js';
import { countNamedBytes } from '../../../../src/names/namespace/named-bytes.js';
import { suiteDirectory } from '../../../support/runner/suite-directory.js';
import { seededRandom } from '../../../support/simulation/random.js';
import { MemoryStaging } from '../../../support/stores/memory-staging.js';
import { MemoryStore } from '../../../support/stores/memory-store.js';
import { noWriteHooks } from '../../../support/stores/no-hooks.js';
import { withoutDeletions } from '../../../support/stores/without-deletions.js';
import { ManualClock } from '../../../support/time/manual-clock.js';

const directory = suiteDirectory('upload-creator');
let count = 0;
const random = seededRandom(1);
const size = 60_000;
const content = random.bytes(size);
const idle = fileLimits.uploadIdleMilliseconds;
const ofLink = { group: 'u_abc' };

async function start(quotaBytes: number, countMilliseconds = 0) {
  const kv = await LevelKv.open({ directory: join(directory, `${++count}`), nodeId: 'test' });
  onTestFinished(() => kv.close());
  const clock = new ManualClock();
  const index = new UploadIndex(kv);
  await index.repair();
  const measure = () => countNamedBytes(kv, clock, index, 'team');
  const used = async () => (await measure()).bytes;
  const catalog = {
    all: [{ namespace: 'team', quotaBytes, isPublic: false, isWriteOnce: false }],
    isWriteOnce: () => false,
  };
  const deps = {
    ...noWriteHooks,
    rules: new NameQuotas({
      catalog,
      clock,
      prune: async () => 0,
      count: () => measure().finally(() => clock.advance(countMilliseconds)),
    }),
    store: new MemoryStore(),
    retention: withoutDeletions(kv),
    staging: new MemoryStaging(),
    chunking: { kind: 'fixed', chunkBytes: 4096 } as const,
    budget: new ByteBudget(64 << 20),
    isShared: () => false,
    disk: { canHold: async () => true, forgetFreeSpace() {}, async expectGarbageBeside() {} },
    index,
    kv,
    clock,
    random,
  };
  const [sessions, files] = [new UploadSessions(deps), new NamedFiles(deps)];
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
    expect(
      Buffer.compare(await files.openVersion(file).read({ start: 0, end: size }, new Uint8Array(0)), content),
    ).toBe(0);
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
  return { deps, clock, sessions, files, used, create, stream, send, listed, finish, waited };
}

it('keeps the reservation of a paused session', async () => {
  const { clock, used, create, send, finish } = await start(100_000);
  const paused = await send(await create('a'), 5000);
  clock.advance(100 * idle);
  expect([await used(), await create('b').catch(errorCode)]).toEqual([size, 'no_space']);
  await finish(paused);
});

it('counts only what the idle session of a link has received, and resumes it if the rest fits', async () => {
  const { clock, sessions, used, create, send, finish } = await start(100_000);
  const first = await send(await create('a', ofLink), 5000);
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
  const session = await create('a', ofLink);
  clock.advance(idle);
  await finish(session);
});

it('keeps the reservation of a slow part, and saves nothing of a stalled one that has lost it', async () => {
  const { clock, used, create, stream } = await start(100_000);
  const part = stream(await create('a', ofLink), async function* () {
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

it.each(['digest_mismatch', 'unavailable'] as const)(
  'keeps a session, but nothing of its atomic part, after %s',
  async (code) => {
    const { clock, sessions, used, create, send, finish } = await start(size);
    const session = await send(await create('a', ofLink), 5000);
    async function* damaged() {
      for (let step = 0; step < 4; step++) {
        clock.advance(idle / 2);
        yield new Uint8Array(5000);
      }
      throw new CairnError(code, 'damaged');
    }
    const part = sessions.append(session.uploadId, 5000, damaged(), { isAtomic: true });
    expect([await part.catch(errorCode), await used()]).toEqual([code, size]);
    await finish(session);
  },
);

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

it.each(['b', undefined])('leaves a paused session as it was when its copy is aborted by %s', async (sender) => {
  const { clock, sessions, create, send, finish } = await start(10 * size);
  const source = await send(await create('a'), 5000);
  clock.advance(idle);
  await sessions.abort((await create('a', { copyOf: source, sender })).uploadId, { sender });
  clock.advance(copiedUploadLifetimeMilliseconds);
  await sessions.sweep();
  await finish(source);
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
  const copied = Promise.withResolvers<void>();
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

it('gives the quota of an idle session to only one of the creations on two nodes', async () => {
  const { deps, clock, sessions, used, create, send, waited } = await start(size);
  await send(await create('a'), size);
  clock.advance(idle);
  const [other, stop] = [new UploadSessions(deps), new AbortController()];
  const creations = [sessions, sessions, other, other].map((node) =>
    node.create('team/a', size, { signal: stop.signal }),
  );
  await waited(Promise.allSettled(creations), () => Promise.any(creations).then(() => stop.abort()));
  expect(await used()).toBe(size);
});

it('charges a copied session for the reservation that it takes back', async () => {
  const { sessions, used, create, send } = await start(2 * size + 5000);
  const source = await create('a');
  const first = await create('a', { copyOf: source });
  await send(source, 0);
  expect(await used()).toBe(2 * size);
  await sessions.abort(first.uploadId);
  await sessions.abort((await create('a', { copyOf: source })).uploadId);
  await Promise.all([create('b'), create('c')]);
  expect(await send(source, 1).catch(errorCode)).toBe('no_space');
});

it('renews a session whose part begins late', async () => {
  const { clock, used, create, stream } = await start(size);
  const session = await create('a', ofLink);
  clock.advance(0.7 * idle);
  await stream(session, async function* () {
    yield content.subarray(0, 1);
    clock.advance(0.4 * idle);
    expect(await used()).toBe(size);
  });
});

it('spares an idle session whose part has begun, and stops waiting for it after a cancel', async () => {
  const { clock, sessions, create, send, finish, waited } = await start(size);
  const session = await send(await create('a'), 5000);
  clock.advance(idle);
  const [part, stop] = [await sessions.beginPart(session.uploadId, 5000, {}), new AbortController()];
  part.onInterrupt(() => void part.close());
  expect(await waited(create('a', { signal: stop.signal }), async () => stop.abort()).catch(errorCode)).toBe(
    'canceled',
  );
  await part.close();
  await finish(session);
});

it('does not ask the quota again while the session that it waits for is live', async () => {
  const { deps, create, send, waited } = await start(size);
  await send(await create('a'), 5000);
  const charge = vi.spyOn(deps.rules, 'charge');
  await waited(create('a'));
  expect(charge).toHaveBeenCalledTimes(3);
});

it('copies nothing from a session that has lost a chunk', async () => {
  const { deps, create, send, finish } = await start(10 * size);
  const source = await send(await create('a'), 5000);
  await deps.store.delete([digestChunk(content.subarray(0, 4096)).hash]);
  await finish(await create('a', { copyOf: source }));
});

it.each([true, false])('supersedes a session until its stalled part goes on; on another node: %s', async (isOther) => {
  const { deps, sessions, create, send, stream, listed, finish } = await start(10 * size);
  const source = await send(await create('a'), 5000);
  const part = stream(source, async function* () {
    const copy = await (isOther ? new UploadSessions(deps) : sessions).create('team/a', size, { copyOf: source });
    expect(await listed()).toEqual([copy.uploadId]);
    yield content.subarray(5000, 6000);
  });
  await finish(await part);
});

it.each([
  { name: 'rewinds a session that has never fitted, and its source', fitted: false, sentBytes: 5000, keptBytes: 0 },
  { name: 'keeps a session whose source has fitted', fitted: true, sentBytes: 5000, keptBytes: 5000 },
  { name: 'keeps a session that takes no space', fitted: false, sentBytes: 0, keptBytes: 0 },
])('a full disk $name', async ({ fitted, sentBytes, keptBytes }) => {
  const { deps, sessions, create, send, listed, finish } = await start(10 * size);
  const canHold = vi.spyOn(deps.disk, 'canHold').mockResolvedValue(fitted);
  const source = await send(await create('a'), sentBytes);
  canHold.mockResolvedValue(false);
  const copy = await create('a', { copyOf: source });
  const write = vi.spyOn(deps.store, 'write').mockRejectedValue(new CairnError('no_space', 'full'));
  expect(await send(copy, size).catch(errorCode)).toBe('no_space');
  expect(await listed()).toEqual([copy.uploadId]);
  write.mockRestore();
  for (const { uploadId } of [copy, source]) {
    const session = await sessions.info(uploadId);
    expect(session.offset).toBe(keptBytes);
    await finish(session);
  }
});

it('verifies the checksum of a repeated completion', async () => {
  const { sessions, create, finish } = await start(size);
  const session = await create('a');
  const file = await finish(session);
  const repeat = (bytes: Uint8Array) => sessions.complete(session.uploadId, { expectedSha256: hash('sha256', bytes) });
  expect(await repeat(content.subarray(1)).catch(errorCode)).toBe('digest_mismatch');
  expect(await repeat(content)).toMatchObject({ fileId: file.fileId, version: 1 });
});

it.each([{ idempotencyKey: 'key' }, { group: 'u_abc', sender: 'phone' }])(
  'recognizes only a true retry by %o',
  async (terms) => {
    const { create, send } = await start(10 * size);
    const [first, second] = await Promise.all([create('a', terms), create('a', terms)]);
    expect(second).toEqual(first);
    expect(await create('a', { ...terms, contentType: 'image/png' })).toMatchObject({ contentType: 'image/png' });
    await send(first, 1);
    expect(await create('a', terms)).toMatchObject({ offset: 0 });
  },
);
