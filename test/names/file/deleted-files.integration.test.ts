// Deletes, restores and purges of files, against a model.

import { expect, it, vi } from 'vitest';
import { errorCode } from '../../../src/base/errors.js';
import { prefixRange, textKey } from '../../../src/meta/keys.js';
import type { DeletedPosition, DeletedQuery } from '../../../src/names/file/deleted-files.js';
import { fileKeys } from '../../../src/names/file/file-rows.js';
import type { NamedFiles } from '../../../src/names/file/named-files.js';
import { bytesOf, withFiles } from '../../support/servers/file-service.js';
import { itRandom } from '../../support/simulation/it-random.js';
import { noWriteHooks } from '../../support/stores/no-hooks.js';
import { ManualClock } from '../../support/time/manual-clock.js';

const hour = 3_600_000;
const names = ['a', 'a/b', 'kept', 'kept/c'];
const rules = {
  ...noWriteHooks.rules,
  keepRuleOf: (name: string) => (name.startsWith('kept') ? { withinSeconds: 48 * 3600 } : undefined),
};

interface ModelFile {
  /** Newest first. */
  versions: { readonly number: number; readonly text: string }[];
  lastNumber: number;
  until?: number;
}

class ModelName {
  live: ModelFile | undefined;
  /** Newest first. */
  deleted: ModelFile[] = [];
  used = { number: 0, until: 0 };
  hasRestored = false;

  write(text: string): void {
    this.live ??= { versions: [], lastNumber: this.used.number };
    this.live.versions.unshift({ number: ++this.live.lastNumber, text });
  }

  delete(now: number, withinHours: number): void {
    const file = this.live!;
    const hours = Math.max(file.versions.length > 1 ? 24 : 0, withinHours);
    this.live = undefined;
    if (hours === 0) return;
    const until = now + hours * hour;
    this.deleted.unshift({ ...file, until });
    this.used = { number: Math.max(this.used.number, file.lastNumber), until: Math.max(this.used.until, until) };
  }

  deleteVersion(number: number, now: number, withinHours: number): boolean {
    const file = this.live;
    const version = file?.versions.find((each) => each.number === number);
    if (file === undefined || version === undefined) return false;
    const left = file.versions.filter((each) => each !== version);
    if (left.length > 0) this.live = { versions: [version], lastNumber: number };
    this.delete(now, withinHours);
    if (left.length > 0) this.live = { ...file, versions: left };
    return true;
  }

  restore(wanted: number | undefined): boolean {
    const versionIn = ({ versions }: ModelFile) => versions.find(({ number }) => number === (wanted ?? number));
    const file = this.deleted.find(versionIn);
    if (file === undefined) return false;
    const version = versionIn(file)!;
    this.hasRestored = true;
    if (this.live === undefined && wanted === undefined) {
      this.deleted.shift();
      this.live = { versions: file.versions, lastNumber: Math.max(file.lastNumber, this.used.number) };
    } else if (this.live?.versions[0]?.text !== version.text) this.write(version.text);
    return true;
  }

  purgeUntil(time: number): void {
    this.deleted = this.deleted.filter(({ until }) => until! > time);
    if (this.used.until <= time) this.used = { number: 0, until: 0 };
  }
}

/** Whether the call has found what it names. */
const found = (call: Promise<unknown>) =>
  call.then(
    () => true,
    (error: unknown) => (errorCode(error) === 'not_found' ? false : Promise.reject(error)),
  );

async function listed(files: NamedFiles, query: Omit<DeletedQuery, 'from'>) {
  const all = [];
  let from: DeletedPosition | undefined;
  do {
    const page = await files.deleted.list({ ...query, from });
    all.push(...page.items);
    from = page.next;
  } while (from !== undefined);
  return all;
}

itRandom('keeps exactly the versions of the model', 25, (random) => {
  const clock = new ManualClock();
  return withFiles(
    async ({ files, deps: { kv } }) => {
      const model = new Map(names.map((name) => [name, new ModelName()]));
      const described = (infos: readonly Parameters<NamedFiles['openVersion']>[0][]) =>
        Promise.all(
          infos.map(async (info) => ({
            number: info.version,
            text: `${await bytesOf(files.openVersion(info).bytes())}`,
          })),
        );
      for (let step = 0; step < 60; step++) {
        clock.advance(1);
        const name = random.pick(names);
        const state = model.get(name)!;
        const number = random.between(1, (state.live?.lastNumber ?? state.used.number) + 1);
        const action = random.pick([
          'write',
          'write',
          'write',
          'delete',
          'delete',
          'restore',
          'version',
          'purge',
          'purge deleted',
          'wait',
        ]);
        if (action === 'write') {
          await files.upload(name, Buffer.from(`step ${step}`));
          state.write(`step ${step}`);
        } else if (action === 'delete' || action === 'purge') {
          expect(await found(files.deleteByName(name, undefined, action === 'purge'))).toBe(state.live !== undefined);
          if (state.live === undefined) continue;
          if (action === 'purge') state.live = undefined;
          else state.delete(clock.now(), name.startsWith('kept') ? 48 : 0);
        } else if (action === 'purge deleted') {
          expect(await files.deleted.purgeNamed(name)).toBe(state.deleted.length > 0);
          state.purgeUntil(Number.POSITIVE_INFINITY);
        } else if (action === 'restore') {
          const wanted = random.chance(0.5) ? number : undefined;
          const isRestored = await found(files.restoreDeleted(name, wanted, {})).catch(errorCode);
          if (isRestored === 'already_exists')
            expect([wanted, state.live && state.hasRestored]).toEqual([undefined, true]);
          else expect(isRestored).toBe(state.restore(wanted));
        } else if (action === 'version') {
          const hours = name.startsWith('kept') ? 48 : 0;
          expect(await found(files.deleteVersion(name, number))).toBe(state.deleteVersion(number, clock.now(), hours));
        } else {
          clock.advance(random.pick([1, 23, 24]) * hour);
          await files.deleted.purgeUntil(clock.now());
          for (const each of model.values()) each.purgeUntil(clock.now());
        }

        const live = await files.findByName(name);
        const versions = live ? (await files.versions(live.fileId, { pageSize: 100 })).items : [];
        expect(await described(versions)).toEqual(state.live?.versions ?? []);
        const limit = random.between(1, 4);
        expect(await described(await listed(files, { of: { name }, limit }))).toEqual(
          state.deleted.flatMap((each) => each.versions),
        );
        expect(
          (await listed(files, { of: { prefix: '' }, within: ['kept'], limit })).map((each) => [
            each.name,
            each.expiresAt,
          ]),
        ).toEqual(names.slice(2).flatMap((each) => model.get(each)!.deleted.map(({ until }) => [each, until])));
        const lives = [...model.values()].flatMap((each) => each.live ?? []);
        const countOf = (some: ModelFile[]) => some.flatMap((each) => each.versions).length;
        expect(await files.counts()).toMatchObject({ files: lives.length, versions: countOf(lives) });
        const deletedCount = countOf([...model.values()].flatMap((each) => each.deleted));
        expect(await kv.count(prefixRange(fileKeys.allVersions()))).toBe(countOf(lives) + deletedCount);
      }
      await files.deleted.purgeUntil(Number.POSITIVE_INFINITY);
      expect(await kv.count(prefixRange(textKey('file/deleted/')))).toBe(0);
    },
    { clock, rules },
  );
});

it('does not prune a version that has become the latest since the scan', () =>
  withFiles(async ({ files, deps: { kv } }) => {
    await files.upload('a', Buffer.from('first'));
    const { fileId } = await files.upload('a', Buffer.from('second'));
    const range = kv.range.bind(kv);
    vi.spyOn(kv, 'range').mockImplementationOnce(async (...request) => {
      const page = await range(...request);
      await files.deleteVersion('a', 2);
      return page;
    });
    expect(await files.prune(fileId, { last: 1 })).toEqual([]);
    expect((await files.versions(fileId)).items.map(({ version }) => version)).toEqual([1]);
  }));

it('deletes many versions of a file at once, without conflicts', () =>
  withFiles(async ({ files, deps: { kv } }) => {
    const numbers = Array.from({ length: 50 }, (_, index) => 50 - index);
    for (const number of numbers) await files.upload('a', Buffer.of(number));
    const txn = vi.spyOn(kv, 'txn');
    await Promise.all(numbers.map((number) => files.deleteVersion('a', number)));
    expect([txn.mock.calls.length, await files.findByName('a')]).toEqual([50, undefined]);
  }));

it('keeps a version that arrives while the only other one is being deleted', () =>
  withFiles(async ({ files, deps: { kv } }) => {
    await files.upload('a', Buffer.from('first'));
    const txn = kv.txn.bind(kv);
    vi.spyOn(kv, 'txn').mockImplementationOnce(async (asked) => {
      await files.upload('a', Buffer.from('second'));
      return txn(asked);
    });
    await files.deleteVersion('a', 1);
    expect([(await files.findByName('a'))?.version, (await files.counts()).versions]).toEqual([2, 1]);
  }));
