import { expect, it } from 'vitest';
import type { HardState } from '../../../src/lib/raft/entry.js';
import type { Message } from '../../../src/lib/raft/message.js';
import { RaftDriver } from '../../../src/lib/raft/raft-driver.js';
import { raftLimits } from '../../../src/lib/raft/raft-options.js';
import { emptyLog, initialGroup, recoverRaft } from '../../../src/lib/raft/recovery.js';
import { RaftGroup } from '../../support/cluster/raft-group.js';

/** Node 1 leads, and all have committed its entries. */
function settledGroup() {
  const group = new RaftGroup({ voters: [1, 2, 3] });
  group.elect(1);
  for (const command of ['a', 'b']) group.propose(1, command);
  group.settle();
  group.tickAll(2);
  const { term, lastIndex } = group.core(1).status();
  return { group, term, lastIndex };
}

it('detects a follower that has committed more than its leader has', () => {
  const { group, term, lastIndex } = settledGroup();
  const response = {
    type: 'append-response',
    from: 2,
    to: 1,
    term,
    rejected: false,
    hintIndex: 0,
    hintTerm: 0,
  } as const;
  expect(group.core(1).contradicts({ ...response, index: lastIndex })).toBe(false);
  expect(group.core(1).contradicts({ ...response, index: lastIndex + 1 })).toBe(true);
  expect(group.core(1).contradicts({ ...response, index: lastIndex + 1, term: term - 1 })).toBe(false);
});

it('detects a leader whose entry conflicts with a committed one', () => {
  const { group, term, lastIndex } = settledGroup();
  const append = (prevIndex: number, prevTerm: number, leaderTerm = term + 1): Message => ({
    type: 'append',
    from: 3,
    to: 2,
    term: leaderTerm,
    entries: [],
    commit: 0,
    prevIndex,
    prevTerm,
  });
  const follower = group.core(2);
  expect(follower.contradicts(append(lastIndex, term))).toBe(false);
  expect(follower.contradicts(append(lastIndex + 1, term + 1))).toBe(false);
  expect(follower.contradicts(append(lastIndex, term - 1, term - 1))).toBe(false);
  expect(follower.contradicts(append(lastIndex, term + 1))).toBe(true);
});

it('does not suspect a deposed leader that lacks what a later one has committed', () => {
  const { group } = settledGroup();
  const isCutOff = ({ from, to }: Message) => from === 1 || to === 1;
  group.propose(1, 'never committed');
  for (let tick = 0; tick < 30; tick++) {
    for (const id of [2, 3]) group.tick(id);
    group.settle(isCutOff);
  }
  expect(group.core(1).status().role).toBe('leader');
  group.tick(1);
  group.settle((message) => {
    expect(group.core(message.to).contradicts(message)).toBe(false);
    return false;
  });
  expect(group.core(1).status().role).toBe('follower');
});

/** Three drivers whose disks and network take no time. The running node with the lowest id campaigns first. */
class Drivers {
  readonly failed: number[] = [];
  readonly #drivers = new Map<number, RaftDriver<undefined, never>>();
  readonly #steps: (() => void)[] = [];
  loses: (message: Message) => boolean = () => false;

  /** Starts a node that has committed one entry for each of `entryTerms`. */
  start(id: number, term: number, entryTerms: readonly number[] = []) {
    const group = initialGroup([1, 2, 3], 0);
    const data = new Uint8Array(0);
    const entries = entryTerms.map(
      (term, at) => ({ index: group.index + 1 + at, term, kind: 'noop', version: 0, data }) as const,
    );
    const hardState: HardState = { term, vote: 0, commit: group.index + entries.length };
    const soon = (step: () => void) => void this.#steps.push(step);
    const driver = new RaftDriver<undefined, never>(
      {
        options: { id, electionTicks: 10, heartbeatTicks: 1, versionMax: 1, random: () => id, limits: raftLimits },
        driver: { requestTicks: 30, readRetryTicks: 10, logKeptBytes: 1e6, logPinnedBytesMax: 1e6, requestsMax: 100 },
        storage: { write: (_, done) => soon(done), forget() {} },
        transport: {
          send: (message) => soon(() => this.loses(message) || this.#drivers.get(message.to)?.receive(message)),
          fetchSnapshot() {},
          discardSnapshot() {},
        },
        stateMachine: {
          durableIndex: 0,
          apply: (_batch, _known, done) => soon(() => done(undefined, [])),
          makeSnapshot() {},
          install() {},
        },
        soon,
        onFailed: () => this.failed.push(id),
      },
      recoverRaft({ ...emptyLog(group), hardState, entries }, group),
    );
    this.#drivers.set(id, driver);
    return driver;
  }

  tick(count: number): void {
    for (let tick = 0; tick < count; tick++) {
      for (const driver of this.#drivers.values()) driver.tick();
      while (this.#steps.length > 0) this.#steps.shift()!();
    }
  }
}

it.each([
  { name: 'the same term', leaderTerm: 2, term: 2, entryTerms: [2, 2, 2] },
  { name: 'an earlier term', leaderTerm: 3, term: 2, entryTerms: [2, 2, 2] },
  { name: 'an earlier term, if its first responses are lost', leaderTerm: 3, term: 2, entryTerms: [2, 2, 2], lost: 3 },
  { name: 'an earlier term, and a shorter log', leaderTerm: 3, term: 2, entryTerms: [2], writes: 5 },
  { name: 'a later term', leaderTerm: 2, term: 3, entryTerms: [3, 3, 3] },
  { name: 'the same term and a later one', leaderTerm: 2, term: 3, entryTerms: [2, 2, 2, 3] },
])('stops the leader of two old disks when the third returns with entries of $name', (given) => {
  const nodes = new Drivers();
  const leader = nodes.start(2, given.leaderTerm - 1);
  nodes.start(3, given.leaderTerm - 1);
  nodes.tick(20);
  for (let write = 0; write < (given.writes ?? 0); write++) leader.propose(Uint8Array.of(write), 0, () => {});
  nodes.tick(1);
  expect(leader.status()).toMatchObject({ role: 'leader', term: given.leaderTerm });

  let { lost = 0 } = given;
  nodes.loses = ({ from, type }) => from === 1 && type === 'append-response' && lost-- > 0;
  nodes.start(1, given.term, given.entryTerms);
  nodes.tick(60);
  expect(nodes.failed).toContain(2);
});

it('sends evidence that the core of a leader ignores', () => {
  const { group, term, lastIndex } = settledGroup();
  const before = group.core(1).status();
  const evidence = { rejected: true, index: 0, hintIndex: lastIndex + 1, hintTerm: term };
  const response: Message = { type: 'append-response', from: 2, to: 1, term, ...evidence };
  expect(group.core(1).contradicts(response)).toBe(true);
  group.deliver(response);
  expect(group.collect()).toBe(false);
  expect(group.core(1).status()).toEqual(before);
});
