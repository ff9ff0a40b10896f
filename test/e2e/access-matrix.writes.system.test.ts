// Every way to write a name against partial rights, quotas, write-once, races and keep rules. The expected outcomes are those of
// docs/reference/differences.md. An outcome also says what a call has left behind: content, a session, a hold or used quota.

import { join } from 'node:path';
import { afterAll, beforeAll, describe, expect, it, onTestFinished, vi } from 'vitest';
import { Authenticator } from '../../src/api/auth/authenticator.js';
import { protocolLimits } from '../../src/base/limits/protocol.js';
import { rowCost } from '../../src/base/names/namespace.js';
import { Holds } from '../../src/store/gc/holds.js';
import { RetainingStore } from '../../src/store/gc/retaining-store.js';
import { clientsOf, libraryOperations, methodsOf, otherMethods } from '../support/access/library-operations.js';
import {
  type Condition,
  clientWriters,
  describeRefusal,
  type FileChange,
  fileChanges,
  fileIn,
  type NameWriter,
  ok,
  routeWriters,
  storeNothing,
} from '../support/access/name-writers.js';
import { content, namedOperations, treeNode } from '../support/access/named-operations.js';
import { methods, readRouteRules, routeRules } from '../support/access/permission-table.js';
import { differences, isSituation, labelOf, promisedOutcome } from '../support/access/route-differences.js';
import { everything, startTeams, type TeamCaller, type Teams } from '../support/access/teams.js';
import { suiteDirectory } from '../support/runner/suite-directory.js';
import { seededRandom } from '../support/simulation/random.js';

const directory = suiteDirectory('writes');
const random = seededRandom(1);
const writers = [...routeWriters, ...clientWriters];
const isKey = ({ kind }: NameWriter) => kind.label === 'cache keys';
const quotaBytes = 8_000_000;
const poll = { interval: 50 };

describe.each([0, 3])('with %i workers', (workers) => {
  let teams: Teams;
  let callers: Record<'owner' | 'write only' | 'reads elsewhere' | 'no right', TeamCaller>;
  let count = 0;
  const openHolds = new Set<() => void>();

  beforeAll(async () => {
    const watched = (end: () => void) => {
      openHolds.add(end);
      return () => {
        openHolds.delete(end);
        end();
      };
    };
    // The holds of clients, and those of the server's own writes.
    const [{ begin }, { hold }] = [Holds.prototype, RetainingStore.prototype];
    const spies = [
      vi.spyOn(Holds.prototype, 'begin').mockImplementation(function (this: Holds, ofAll) {
        return watched(begin.call(this, ofAll));
      }),
      vi.spyOn(RetainingStore.prototype, 'hold').mockImplementation(function (this: RetainingStore, referrer) {
        return watched(hold.call(this, referrer));
      }),
    ];
    teams = await startTeams(join(directory, `${workers}`), { workers, s3Writes: true });
    for (const bytes of [content, treeNode]) await teams.root.client.put(bytes);
    const access = await teams.root.client.access();
    for (const each of ['plain', 'once']) await access.setNamespace({ namespace: `team/${each}/quota/*`, quotaBytes });
    await access.setNamespace({ namespace: 'team/once', isWriteOnce: true });
    await access.setNamespace({ namespace: 'team/kept', keep: { last: 2 } });
    callers = {
      owner: await teams.scoped({ team: everything, source: everything }),
      'write only': await teams.scoped({ team: ['write'] }),
      'reads elsewhere': await teams.scoped({ team: ['write'], source: everything }),
      'no right': await teams.scoped({ team: ['read'], source: everything }),
    };
    return () => {
      for (const spy of spies) spy.mockRestore();
    };
  });
  afterAll(() => teams.close());

  /** The writes of one writer to a new name, in a namespace of its own. */
  class Trial {
    readonly namespace: string;
    readonly name: string;
    readonly contents: string[] = [];
    #filledBytes = 0;

    constructor(
      readonly writer: NameWriter,
      settings: 'plain' | 'once' | 'kept' = 'plain',
      // Each quota with keys would lengthen the server's scans.
      readonly hasQuota = !isKey(writer),
    ) {
      this.namespace = `team/${settings}/${hasQuota ? 'quota/' : ''}${++count}`;
      this.name = `${this.namespace}/x`;
    }

    /** Resolves to `succeeds`, or to the refusal. */
    write(caller = callers.owner, condition?: Condition, earlier?: readonly string[]): Promise<string> {
      const content = this.nextContent();
      const first = condition === 'unchanged' ? this.contents[0] : undefined;
      return this.writer
        .write({ caller, root: teams.root, name: this.name, content, condition, first, earlier, directory })
        .then(() => 'succeeds', describeRefusal);
    }

    nextContent(): string {
      const size = this.writer.size + this.contents.length;
      this.contents.push(Buffer.from(random.bytes(size)).toString('base64url').slice(0, size));
      return this.contents.at(-1)!;
    }

    /** Makes two writes. Neither sends a body before the server has admitted the same step of the other. */
    race(condition?: Condition): Promise<string[]> {
      const ended = Promise.withResolvers<void>();
      let waiting: (() => void) | undefined;
      const meet = () => {
        const other = waiting;
        const met = Promise.withResolvers<void>();
        waiting = other ? undefined : met.resolve;
        other?.();
        return other ? Promise.resolve() : Promise.race([met.promise, ended.promise]);
      };
      const pair = [0, 1].map(() => Object.assign(teams.as(callers.owner.token), { beforeBody: meet }));
      const outcomes = pair.map((caller) => this.write(caller, condition).finally(ended.resolve));
      return Promise.all(outcomes).finally(() => {
        for (const caller of pair) caller.close();
      });
    }

    /** What content of this size counts among the named bytes. */
    costOf(size: number): number {
      return isKey(this.writer) ? 0 : rowCost(this.writer.kind.label === 'git-lfs locks' ? 0 : size);
    }

    /** An upload without bytes takes the rest of the quota. */
    async leaveFree(bytes: number): Promise<void> {
      this.#filledBytes = quotaBytes - bytes;
      const session = { file_name: `${this.namespace}/filler`, file_size: this.#filledBytes };
      await ok(teams.root.http('POST /api/v1/uploads', session));
    }

    stored(): Promise<boolean[]> {
      return this.writer.kind.has(teams.root, this.name, this.contents);
    }

    /** Words the last of the outcomes that is a refusal, or else the last, with what the writes have left. */
    async describe(outcomes: readonly string[]): Promise<string> {
      const stored = await this.stored();
      const succeeded = outcomes.map((outcome) => outcome === 'succeeds');
      const remarks = [outcomes.findLast((outcome) => outcome !== 'succeeds') ?? 'succeeds'];
      if (outcomes.length > 1 && !succeeded.includes(true)) remarks.push('no write succeeds');
      if (stored.some((isStored, at) => isStored && !succeeded[at])) remarks.push('the content is stored');
      if (stored.some((isStored, at) => !isStored && succeeded[at])) remarks.push('content is dropped');
      const { uploads } = JSON.parse(
        (await teams.root.http(`GET /api/v1/uploads?file_name=${fileIn(this.name)}`)).text,
      ).data;
      if (uploads.length > 0) remarks.push('the session stays');
      else if (this.hasQuota && !(await this.#usesOnly(this.contents.filter((_, at) => stored[at]))))
        remarks.push('quota stays in use');
      if (openHolds.size > 0) remarks.push('a hold stays');
      return remarks.join(', and ');
    }

    /** Whether a write of exactly the remaining bytes would pass, and a larger one would not. */
    async #usesOnly(contents: readonly string[]): Promise<boolean> {
      const free = contents.reduce((bytes, { length }) => bytes - this.costOf(length), quotaBytes - this.#filledBytes);
      const fits = async (size: number) =>
        (await teams.root.status('POST /api/v1/uploads/check', { file_name: this.name, file_size: size })) === 200;
      return (free < rowCost(0) || (await fits(free))) && !(await fits(Math.max(free, 0) + 1));
    }

    promised(situation: string): string {
      return promisedOutcome(situation, this.writer.label, this.writer.kind.label);
    }

    async expect(situation: string, outcomes: readonly string[]): Promise<void> {
      const message = `${this.writer.label}: ${situation}`;
      await expect.poll(() => this.describe(outcomes), { ...poll, message }).toBe(this.promised(situation));
    }
  }

  it('has a writer or a decision for every route, RPC and method that changes a name', async () => {
    await readRouteRules(teams.root);
    const library = libraryOperations(directory);
    const changes = [...namedOperations, ...library].filter(({ operation }) => operation === 'write');
    const ofLinks = [...routeRules.keys()].filter((rule) => /^(?!GET|HEAD|OPTIONS)\w+ \/links\/upload/.test(rule));
    const written = [
      ...writers.flatMap(({ label, steps }) => [label, ...steps]),
      ...fileChanges.map(({ label }) => label),
    ];
    const all = [...changes.map(({ rule }) => labelOf(rule)), ...ofLinks];
    expect(new Set(all.filter((label) => !written.includes(label)))).toEqual(new Set(storeNothing));

    const tried = [...written, ...library.map(({ rule }) => rule)];
    const offered = Object.entries(await clientsOf(teams.root)).flatMap(([prefix, client]) =>
      methodsOf(client).map((method) => `${prefix}.${method}`),
    );
    expect(new Set(offered.filter((method) => !tried.includes(method)))).toEqual(new Set(otherMethods));

    const known = [
      ...tried,
      ...writers.map(({ kind }) => kind.label),
      'If-None-Match: *',
      // test/clients/python/content/test_differences.py checks these.
      ...["Python's upload", "fsspec's put"],
      ...namedOperations.map(({ rule }) => labelOf(rule)),
    ];
    expect(differences.filter(({ situation, route }) => !known.includes(route) || !isSituation(situation))).toEqual([]);
  });

  it('races every RPC that takes a condition', () => {
    const conditionFields = ['if_match', 'fail_if_exists', 'expected_version', 'at_offset'];
    const conditional = methods.filter(({ input }) => input.fields.some(({ name }) => conditionFields.includes(name)));
    const raced = [...writers.filter(({ conditions }) => conditions.length > 0), ...fileChanges].flatMap((each) => [
      each.label,
      ...('steps' in each ? each.steps : []),
    ]);
    expect(conditional.map(({ name }) => name).filter((name) => !raced.includes(name))).toEqual(['ReadFile']);
  });

  async function exceedQuota(writer: NameWriter): Promise<void> {
    const trial = new Trial(writer, 'plain', true);
    await trial.leaveFree(isKey(writer) ? 100 : trial.costOf(writer.size) - 1);
    await trial.expect('over quota', [await trial.write()]);
  }

  // They wait for one scan together.
  it('over quota, for cache keys', async () => void (await Promise.all(writers.filter(isKey).map(exceedQuota))));

  describe.each(writers)('$label of $size bytes', (writer) => {
    it.each(['write only', 'no right'] as const)('%s', async (situation) => {
      const trial = new Trial(writer);
      await trial.expect(situation, [await trial.write(callers[situation])]);
    });

    // One write serves both, since they have no exceptions.
    it('reads elsewhere, and quota fits', async () => {
      const trial = new Trial(writer, 'plain', true);
      // A key also counts the blobs that describe its value.
      await trial.leaveFree(trial.costOf(writer.size) || 2 * writer.size);
      await trial.expect('quota fits', [await trial.write(callers['reads elsewhere'])]);
      expect(trial.promised('reads elsewhere')).toBe(trial.promised('quota fits'));
    });

    if (!isKey(writer)) it('over quota', () => exceedQuota(writer));

    it('write-once', async () => {
      const trial = new Trial(writer, 'once');
      await trial.expect('write-once', [await trial.write(), await trial.write()]);
    });

    // Overlapping writes to a stream continue it, or take it over, as in any namespace.
    if (writer.kind.label !== 'streams') {
      it('write-once race', async () => {
        const trial = new Trial(writer, 'once');
        await trial.expect('write-once race', await trial.race());
      });
    }

    if (writer.conditions.includes('new')) {
      it('creation race', async () => {
        const trial = new Trial(writer);
        await trial.expect('creation race', await trial.race('new'));
      });
    }

    if (writer.conditions.includes('unchanged') && /^(PUT|POST) /.test(writer.label)) {
      it('creation race with If-None-Match', async () => {
        const trial = new Trial(writer);
        const outcomes = await trial.race('none matches');
        const promised = promisedOutcome('creation race', 'If-None-Match: *');
        expect(outcomes.sort()).toEqual([promised, 'succeeds']);
      });
    }

    if (writer.conditions.includes('unchanged')) {
      it('update race', async () => {
        const trial = new Trial(writer);
        await trial.expect('update race', [await trial.write(), ...(await trial.race('unchanged'))]);
      });
    } else if (/^(PUT|POST) /.test(writer.label)) {
      it('unsupported condition', async () => {
        const trial = new Trial(writer);
        const caller = teams.as(callers.owner.token);
        caller.probe = { headers: { 'if-match': '"other"' }, onResponse() {} };
        await trial.expect('unsupported condition', [await trial.write(caller)]);
      });
    }
  });

  // Workers have their own clocks.
  if (workers === 0) {
    // A link is a credential of its own.
    const withTokens = clientWriters.filter(({ label }) => label !== 'uploadToLink');
    it.each(withTokens)('expiry after the first request of $label of $size bytes', async (writer) => {
      const seconds = 3600;
      const caller = await teams.scoped({ team: everything, source: everything }, seconds);
      const expiry = Date.now() + 2000 * seconds;
      const { authenticate } = Authenticator.prototype;
      const spy = vi.spyOn(Authenticator.prototype, 'authenticate');
      spy.mockImplementation(async function (this: Authenticator, ...args) {
        const principal = await authenticate.apply(this, args);
        if (Number.isFinite(principal.expiresAt)) vi.setSystemTime(expiry);
        return principal;
      });
      onTestFinished(() => {
        spy.mockRestore();
        vi.useRealTimers();
      });
      const trial = new Trial(writer);
      const isOneRequest = writer.label === 'files.upload' && writer.size <= protocolLimits.smallFileBytesMax;
      expect(await trial.write(caller)).toBe(isOneRequest ? promisedOutcome('expiry') : trial.promised('expiry'));
    });
  }

  /** Stores versions of a file, and returns a function that changes it if the last of them is still the latest. */
  async function prepare(trial: Trial, { change }: FileChange, versionsCount = 2) {
    let [id, tag] = ['', ''];
    for (let version = 1; version <= versionsCount; version++) {
      const { text, headers } = await ok(teams.root.http(`PUT /files/${fileIn(trial.name)}`, trial.nextContent()));
      [id, tag] = [JSON.parse(text).data.file_id, JSON.parse(`${headers.etag}`)];
    }
    return () => change(callers.owner, fileIn(trial.name), id, tag).then(() => 'succeeds', describeRefusal);
  }

  it('refuses every delete in a write-once namespace, and none for a full quota', async () => {
    const { root } = teams;
    const access = await root.client.access();
    const rows = [...namedOperations, ...libraryOperations(directory)].filter(
      ({ operation }) => operation === 'delete',
    );
    const prepared = [];
    for (const each of rows) {
      // A full quota would itself delete the cache keys.
      const name = `team/${/\/cache\/|CacheKey/.test(each.rule) ? 'keys' : 'full'}/x${++count}`;
      prepared.push({ name, id: await each.create(root, name), ...each });
    }
    await access.setNamespace({ namespace: 'team/full', quotaBytes: 1, isWriteOnce: true });
    await access.setNamespace({ namespace: 'team/keys', isWriteOnce: true });
    const refused = [];
    for (const each of prepared) {
      const { rule, attempt, name, id } = each;
      const outcome = (await attempt(callers.owner, name, id)) ? 'succeeds' : '`permission_denied`';
      if (outcome !== 'succeeds') refused.push(each);
      expect.soft(outcome, rule).toBe(promisedOutcome('write-once delete', labelOf(rule)));
    }
    for (const namespace of ['team/full', 'team/keys']) await access.setNamespace({ namespace, isWriteOnce: false });
    for (const { rule, attempt, name, id } of refused)
      expect.soft(await attempt(callers.owner, name, id), rule).toBe(true);
  });

  describe.each(fileChanges)('$label of an existing file', (each) => {
    const trialIn = (settings: 'plain' | 'once') => new Trial(routeWriters[0]!, settings);

    it('update race', async () => {
      const trial = trialIn('plain');
      const change = await prepare(trial, each);
      const [outcomes, caller]: [string[], TeamCaller] = [[], teams.as(callers.owner.token)];
      const { etag } = (await ok(caller.http(`HEAD /files/${fileIn(trial.name)}`))).headers;
      caller.beforeBody = async () => void outcomes.push(await change());
      const overtaken = ok(caller.http(`PUT /files/${fileIn(trial.name)}`, 'late', { 'if-match': `${etag}` }));
      outcomes.push(await overtaken.then(() => 'succeeds', describeRefusal));
      const other = trialIn('plain');
      const stale = await prepare(other, each);
      outcomes.push(await other.write(), await stale());
      const refusal = promisedOutcome('update race', each.label);
      expect(outcomes).toEqual(['succeeds', '`failed_precondition`', 'succeeds', refusal]);
    });

    it('over quota', async () => {
      const trial = trialIn('plain');
      const change = await prepare(trial, each);
      await trial.leaveFree(3 * trial.writer.size);
      expect(await change()).toBe(each.restores ? promisedOutcome('over quota', each.label) : 'succeeds');
    });

    it('write-once', async () => {
      const trial = trialIn('once');
      const outcome = await (await prepare(trial, each, 1))();
      expect(outcome).toBe(promisedOutcome(each.restores ? 'write-once restore' : 'write-once delete', each.label));
      expect(await trial.stored()).toEqual([true]);
    });
  });

  it('keep rule', async () => {
    const versioned = writers.filter(({ kind }) => ['files', 'trees'].includes(kind.label));
    const trials: Trial[] = [];
    // The server has pruned what it would prune of the moves when it has pruned the later writes.
    const moves = ({ label }: NameWriter) => /rename|move/i.test(label);
    for (const writer of [...versioned.filter(moves), ...versioned.filter((each) => !moves(each))]) {
      const trial = new Trial(writer, 'kept', false);
      const outcomes = moves(writer)
        ? [await trial.write(callers.owner, undefined, [trial.nextContent(), trial.nextContent()])]
        : [await trial.write(), await trial.write(), await trial.write()];
      expect.soft([...new Set(outcomes)], writer.label).toEqual(['succeeds']);
      trials.push(trial);
    }
    const kept: Record<string, string> = { 'false,true,true': 'keeps two versions', 'true,true,true': 'keeps all' };
    for (const trial of trials.toReversed()) {
      const describe = async () => kept[`${await trial.stored()}`];
      const message = trial.writer.label;
      await expect.poll(describe, { ...poll, message }).toBe(promisedOutcome('keep rule', message));
    }
  });
});
