// The calls a node makes to others: to found or join a group, to change its members, and to pass on what only the leader can do.

import { type Client, Code, ConnectError } from '@connectrpc/connect';
import { type Clock, sleep } from '../../base/clock.js';
import { CairnError, type ErrorCode } from '../../base/errors.js';
import { failedToConnect } from '../../base/failed-to-connect.js';
import { limits } from '../../base/limits.js';
import {
  ChangeMembersRequest_Change_Kind as ChangeKind,
  type ChangeMembersResponse,
  type PeerService,
} from '../../gen/cairn/raft/v1/peer_service_pb.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import type { Founders, Greeting } from './bootstrap.js';
import type { Group, Member } from './group.js';
import { localSecret, secretHeader } from './group-secret.js';
import type { PeerLinks } from './peer-links.js';
import type { MemberRequest } from './peer-service.js';
import { groupOf, memberMessage, memberOf } from './raft-messages.js';

export type PeerClient = Client<typeof PeerService>;

export interface PeerWay {
  readonly links: PeerLinks;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly self: Member;
  readonly fs: FileSystem;
  /** The group's secret, as far as this node knows it. */
  readonly secret: string | undefined;
}

/**
 * Asks all founders, again and again, until they agree. Throws `failed_precondition` if they never will. Undefined if another
 * founder has begun with the metadata it had, so that this node is to join it.
 */
export async function meetFounders(
  way: PeerWay,
  founders: Founders,
  all: readonly { readonly name: string; readonly address: string }[],
): Promise<Group | undefined> {
  for (;;) {
    const group = founders.agreed();
    if (group !== undefined || founders.hasBegun) return group;
    const others = all.filter(({ name }) => name !== way.self.name);
    await Promise.all(
      others.map(async ({ address }) => {
        const greeting = await greet(way, address, founders);
        if (greeting !== undefined) founders.met(greeting);
      }),
    );
    if (founders.agreed() === undefined) await pause(way);
  }
}

/** The group of a node at one of these addresses. Waits until one of them is a member. `failed_precondition` if it requires a secret
 * that this node does not have. */
export async function findGroup(way: PeerWay, founders: Founders, addresses: readonly string[]): Promise<Greeting> {
  for (;;) {
    for (const address of addresses) {
      const greeting = await greet(way, address, founders);
      // A node that is joining itself knows the group, but none of its members.
      if (greeting !== undefined && greeting.groupId !== '' && greeting.members.length > 0) return greeting;
    }
    await pause(way);
  }
}

async function pause({ clock, signal }: PeerWay): Promise<void> {
  await sleep(clock, limits.raftJoinMilliseconds);
  if (signal.aborted) throw new CairnError('canceled', 'this node is being stopped');
}

/** Undefined if the node does not respond. `failed_precondition` if it requires a secret that this node does not have. */
async function greet(way: PeerWay, address: string, founders: Founders): Promise<Greeting | undefined> {
  try {
    return await hello(way, address, founders);
  } catch (error) {
    if (!(error instanceof ConnectError) || error.code !== Code.Unauthenticated) return undefined;
    const secret = await localSecret(way.fs, address, error);
    if (secret === undefined) {
      const reason =
        way.secret === undefined
          ? error.rawMessage
          : 'this node has the secret of another group; check --join-secret-file';
      throw new CairnError('failed_precondition', `${address}: ${reason}`);
    }
    return hello({ ...way, secret }, address, founders).catch(() => undefined);
  }
}

async function hello(
  { links, signal, self, secret }: PeerWay,
  address: string,
  { names, members, hasMetadata }: Founders,
): Promise<Greeting> {
  const headers = secret === undefined ? {} : { [secretHeader]: secret };
  const answer = await links
    .clientAt(address)
    .hello(
      { from: memberMessage(self), founders: [...names], members: members.map(memberMessage), hasMetadata },
      { signal, headers, timeoutMs: limits.raftHelloMillisecondsMax },
    );
  if (answer.member === undefined) throw new CairnError('unavailable', `${address} does not say who it is`);
  const { groupId, founders, clusterVersion } = answer;
  const member = memberOf(answer.member);
  const known = { members: answer.members.map(memberOf), hasMetadata: answer.hasMetadata };
  return { member, groupId, clusterVersion, founders, ...known };
}

/** A process of this node's group, and the address at which it has responded. */
interface Identified {
  readonly at: string;
  readonly member: Member;
  readonly incarnation: string;
  readonly members: readonly Member[];
}

/** Who is at these addresses. Leaves out those where no node of this group responds. */
export async function identify(
  { links, signal, secret = '' }: PeerWay,
  addresses: Iterable<string>,
): Promise<Identified[]> {
  const options = { signal, headers: { [secretHeader]: secret }, timeoutMs: limits.raftHelloMillisecondsMax };
  const ask = async (at: string): Promise<Identified[]> => {
    const { member, groupId, incarnation, members } = await links.clientAt(at).hello({}, options);
    if (member === undefined || groupId !== secret) return [];
    return [{ at, member: memberOf(member), incarnation, members: members.map(memberOf) }];
  };
  return (await Promise.all([...addresses].map((at) => ask(at).catch(() => [])))).flat();
}

/** Asks the nodes at these addresses for a change of members, one after the other, until one succeeds. */
export async function askForChange(
  { links, signal }: PeerWay,
  addresses: readonly string[],
  groupId: string,
  changes: readonly MemberRequest[],
): Promise<Group> {
  let failure: unknown;
  for (const address of addresses) {
    try {
      const options = { signal, timeoutMs: limits.raftCallMillisecondsMax };
      return groupAnswered(await links.clientAt(address).changeMembers(changeRequest(groupId, changes), options));
    } catch (error) {
      failure = error;
    }
  }
  throw peerError(failure);
}

const changeNumbers = {
  update: ChangeKind.UPDATE,
  voter: ChangeKind.VOTER,
  learner: ChangeKind.LEARNER,
  remove: ChangeKind.REMOVE,
} as const;

export function changeRequest(groupId: string, changes: readonly MemberRequest[]) {
  return {
    groupId,
    changes: changes.map(({ kind, member, versionMax = 0 }) => ({
      kind: changeNumbers[kind],
      member: memberMessage(member),
      versionMax,
    })),
  };
}

export function groupAnswered({ group }: ChangeMembersResponse): Group {
  if (group === undefined) throw new CairnError('unavailable', 'the leader does not say who its members are');
  return groupOf(group);
}

/** Returns the answer to a call, or undefined if it was never sent. Throws if it failed otherwise: its outcome is unknown. */
export async function callPeer<T>(call: () => Promise<T>): Promise<{ readonly answer: T } | undefined> {
  try {
    return { answer: await call() };
  } catch (error) {
    if (failedToConnect(error)) return undefined;
    throw peerError(error);
  }
}

const codes: Partial<Record<Code, ErrorCode>> = {
  [Code.InvalidArgument]: 'invalid_argument',
  [Code.FailedPrecondition]: 'failed_precondition',
  [Code.NotFound]: 'not_found',
  [Code.DeadlineExceeded]: 'timeout',
};

function peerError(error: unknown): CairnError {
  if (error instanceof CairnError) return error;
  const { code, rawMessage } = ConnectError.from(error);
  return new CairnError(codes[code] ?? 'unavailable', `another node: ${rawMessage}`, { cause: error });
}
