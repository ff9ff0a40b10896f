// Outgoing calls to peers: bootstrapping or joining a group, changing its members, and forwarding to the leader.

import { toBinary } from '@bufbuild/protobuf';
import { type Client, Code, ConnectError } from '@connectrpc/connect';
import { type Clock, sleep } from '../../base/clock.js';
import { CairnError, type ErrorCode } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { failedToConnect } from '../../base/network/failed-to-connect.js';
import {
  ChangeMembersRequest_Change_Kind as ChangeKind,
  type ChangeMembersResponse,
  type PeerService,
} from '../../gen/cairn/raft/v1/peer_service_pb.js';
import { CommandResultSchema } from '../../gen/cairn/raft/v1/raft_pb.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import type { Bootstrap, Greeting } from './bootstrap.js';
import type { Group, Member } from './group.js';
import { localSecret, secretHeader } from './group-secret.js';
import type { PeerLinks } from './peer-links.js';
import type { MemberRequest } from './peer-service.js';
import { groupOf, memberMessage, memberOf } from './raft-messages.js';

export type PeerClient = Client<typeof PeerService>;

export interface PeerContext {
  readonly links: PeerLinks;
  readonly clock: Clock;
  readonly signal: AbortSignal;
  readonly self: Member;
  readonly fs: FileSystem;
  /** The group's secret, if this node has one. */
  readonly secret: string | undefined;
}

/**
 * Greets all initial members repeatedly until they agree; throws `failed_precondition` if they never can. Returns
 * undefined if another member has bootstrapped the group from its metadata, so that this node must join.
 */
export async function bootstrapGroup(
  context: PeerContext,
  bootstrap: Bootstrap,
  all: readonly { readonly name: string; readonly address: string }[],
): Promise<Group | undefined> {
  for (;;) {
    const group = bootstrap.agreed();
    if (group !== undefined || bootstrap.hasBegun) return group;
    const others = all.filter(({ name }) => name !== context.self.name);
    await Promise.all(
      others.map(async ({ address }) => {
        const greeting = await greet(context, address, bootstrap);
        if (greeting !== undefined) bootstrap.met(greeting);
      }),
    );
    if (bootstrap.agreed() === undefined) await pause(context);
  }
}

/** Polls the addresses until a group member responds. Throws `failed_precondition` if this node lacks the secret. */
export async function findGroup(
  context: PeerContext,
  bootstrap: Bootstrap,
  addresses: readonly string[],
): Promise<Greeting> {
  for (;;) {
    for (const address of addresses) {
      const greeting = await greet(context, address, bootstrap);
      // A node that is itself still joining knows the group id but no members.
      if (greeting !== undefined && greeting.groupId !== '' && greeting.members.length > 0) return greeting;
    }
    await pause(context);
  }
}

async function pause({ clock, signal }: PeerContext): Promise<void> {
  await sleep(clock, metadataLimits.raftJoinMilliseconds);
  if (signal.aborted) throw new CairnError('canceled', 'this node is shutting down');
}

/** Undefined if the node does not respond. `failed_precondition` if it requires a secret that this node does not have. */
async function greet(context: PeerContext, address: string, bootstrap: Bootstrap): Promise<Greeting | undefined> {
  try {
    return await hello(context, address, bootstrap);
  } catch (error) {
    if (!(error instanceof ConnectError) || error.code !== Code.Unauthenticated) return undefined;
    const secret = await localSecret(context.fs, address, error);
    if (secret === undefined) {
      const reason =
        context.secret === undefined
          ? error.rawMessage
          : 'this node has the secret of another group; check --join-secret-file';
      throw new CairnError('failed_precondition', `${address}: ${reason}`);
    }
    return hello({ ...context, secret }, address, bootstrap).catch(() => undefined);
  }
}

async function hello(
  { links, signal, self, secret }: PeerContext,
  address: string,
  { names, members, hasMetadata }: Bootstrap,
): Promise<Greeting> {
  const headers = secret === undefined ? {} : { [secretHeader]: secret };
  const response = await links
    .clientAt(address)
    .hello(
      { from: memberMessage(self), founders: [...names], members: members.map(memberMessage), hasMetadata },
      { signal, headers, timeoutMs: metadataLimits.raftHelloMillisecondsMax },
    );
  if (response.member === undefined) throw new CairnError('unavailable', `${address} did not identify itself`);
  const { groupId, founders: initialNames, clusterVersion } = response;
  const member = memberOf(response.member);
  const known = { members: response.members.map(memberOf), hasMetadata: response.hasMetadata };
  return { member, groupId, clusterVersion, initialNames, ...known };
}

/** A process of this node's group, and the address at which it has responded. */
interface Identified {
  readonly at: string;
  readonly member: Member;
  readonly incarnation: string;
  readonly members: readonly Member[];
}

/** Identifies the nodes at these addresses. Skips those where no node of this group responds. */
export async function identify(
  { links, signal, secret = '' }: PeerContext,
  addresses: Iterable<string>,
): Promise<Identified[]> {
  const options = { signal, headers: { [secretHeader]: secret }, timeoutMs: metadataLimits.raftHelloMillisecondsMax };
  const probe = async (at: string): Promise<Identified[]> => {
    const { member, groupId, incarnation, members } = await links.clientAt(at).hello({}, options);
    if (member === undefined || groupId !== secret) return [];
    return [{ at, member: memberOf(member), incarnation, members: members.map(memberOf) }];
  };
  return (await Promise.all([...addresses].map((at) => probe(at).catch(() => [])))).flat();
}

/** Whether a member of another group responds at the address. Never rejects. */
export async function isOtherGroupAt({ links, signal, secret = '' }: PeerContext, address: string): Promise<boolean> {
  const options = { signal, headers: { [secretHeader]: secret }, timeoutMs: metadataLimits.raftHelloMillisecondsMax };
  try {
    const { groupId } = await links.clientAt(address).hello({}, options);
    return groupId !== '' && groupId !== secret;
  } catch (error) {
    // A group with accounts refuses this group's secret.
    return ConnectError.from(error).code === Code.Unauthenticated;
  }
}

/** Whether a new connection to the address reaches this member in time. Never rejects. */
export async function isMemberAt(
  { links, signal, secret = '' }: PeerContext,
  { id }: Member,
  address: string,
  timeoutMs: number,
): Promise<boolean> {
  const options = { signal, headers: { [secretHeader]: secret }, timeoutMs };
  const response = await links.callAnew(address, (client) => client.hello({}, options)).catch(() => undefined);
  return response?.member?.id === BigInt(id);
}

/** Requests a membership change from each address in turn, until one succeeds. */
export async function requestChange(
  { links, signal }: PeerContext,
  addresses: readonly string[],
  groupId: string,
  changes: readonly MemberRequest[],
): Promise<Group> {
  let failure: unknown;
  for (const address of addresses) {
    try {
      const options = { signal, timeoutMs: metadataLimits.raftCallMillisecondsMax };
      return groupOfResponse(await links.clientAt(address).changeMembers(changeRequest(groupId, changes), options));
    } catch (error) {
      failure = error;
    }
  }
  throw peerError(failure);
}

/** Forwards a command in a call of its own. Resolves with the encoded outcome. */
export async function proposeAt(
  client: PeerClient,
  ...request: Parameters<PeerClient['propose']>
): Promise<Uint8Array> {
  const { result } = await client.propose(...request);
  return result ? toBinary(CommandResultSchema, result) : new Uint8Array(0);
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
    changes: changes.map(({ kind, member, versionMax = 0, expectedIds = [] }) => ({
      kind: changeNumbers[kind],
      member: memberMessage(member),
      versionMax,
      expectedMemberIds: expectedIds.map(BigInt),
    })),
  };
}

export function groupOfResponse({ group }: ChangeMembersResponse): Group {
  if (group === undefined) throw new CairnError('unavailable', "the leader's response has no group");
  return groupOf(group);
}

/** Returns the response, or undefined if the call was never sent. Throws on other failures: the outcome is unknown. */
export async function callPeer<T>(call: () => Promise<T>): Promise<{ readonly response: T } | undefined> {
  try {
    return { response: await call() };
  } catch (error) {
    if (failedToConnect(error)) return undefined;
    throw peerError(error);
  }
}

const codes: Partial<Record<Code, ErrorCode>> = {
  [Code.InvalidArgument]: 'invalid_argument',
  [Code.FailedPrecondition]: 'failed_precondition',
  [Code.NotFound]: 'not_found',
  [Code.Aborted]: 'conflict',
  [Code.DeadlineExceeded]: 'timeout',
};

function peerError(error: unknown): CairnError {
  if (error instanceof CairnError) return error;
  const { code, rawMessage } = ConnectError.from(error);
  return new CairnError(codes[code] ?? 'unavailable', `another node: ${rawMessage}`, { cause: error });
}
