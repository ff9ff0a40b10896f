// What a node does for the other nodes of its group. `hello` tells newcomers the group's id, which all other
// calls must name; group-secret.ts says when it refuses. `changeMembers` takes any caller with the id, so that newcomers
// can join; the others take members only. `exchange` also refuses a second process that claims the id of a living one.

import { Code, ConnectError, type ServiceImpl } from '@connectrpc/connect';
import type { Clock } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type {
  ChangeMembersRequest,
  ExchangeRequest,
  Hail,
  PeerService,
} from '../../gen/cairn/raft/v1/peer_service_pb.js';
import { ChangeMembersRequest_Change_Kind as ChangeKind } from '../../gen/cairn/raft/v1/peer_service_pb.js';
import type { Message } from '../../lib/raft/message.js';
import type { NodeId } from '../../lib/raft/node-id.js';
import type { KvOutcome } from '../apply-entries.js';
import type { Founders } from './bootstrap.js';
import { outcomeMessage } from './command-codec.js';
import { firstVersion, type Group, type Member } from './group.js';
import { isSecret, secretHeader, secretRequired } from './group-secret.js';
import { groupMessage, memberMessage, memberOf, messageOf, safeNumber } from './raft-messages.js';
import type { SnapshotShelf } from './snapshot-store.js';

export interface MemberRequest {
  /** `update` records the member's address, and changes nothing else. */
  readonly kind: 'voter' | 'learner' | 'remove' | 'update';
  readonly member: Member;
  /** The newest version of entries that a newcomer understands. */
  readonly versionMax?: number | undefined;
}

/** What the service needs from its node. */
export interface PeerHost {
  readonly self: Member;
  /** Identifies this process; made anew at each start. */
  readonly incarnation: string;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly addresses: { report(id: NodeId, address: string): void };
  /** Undefined until there is a group. */
  readonly group: Group | undefined;
  readonly shelf: SnapshotShelf;
  readonly founders: Founders;
  /** The node has belonged to a group, in this process or an earlier one. */
  readonly hasBegun: boolean;
  /** The path of the file with the group's secret. */
  readonly secretPath: string;
  /** Whether `hello` requires the group's secret now. `unavailable` while the node cannot know. */
  isClosed(): Promise<boolean>;
  receive(message: Message): void;
  /** Only while this node leads. `unavailable`: it was not proposed. `timeout`: it may have been applied, or may still be. */
  proposeHere(command: Uint8Array): Promise<KvOutcome>;
  changeMembers(changes: readonly MemberRequest[]): Promise<Group>;
  raiseVersion(version: number): Promise<void>;
  /** How far all members are, as the leader sees them. Throws `unavailable` on any other node. */
  progressHere(): readonly PeerProgress[];
}

export interface PeerProgress {
  readonly id: NodeId;
  readonly nextIndex: number;
  readonly matchIndex: number;
}

interface Speaker {
  readonly id: NodeId;
  readonly incarnation: string;
  streams: number;
  heardAt: number;
}

export function peerService(host: PeerHost): ServiceImpl<typeof PeerService> {
  /** The process that speaks for each node at present. */
  const speakers = new Map<NodeId, Speaker>();

  const checkGroup = (groupId: string) => {
    if (host.group === undefined) throw refused('unavailable', 'this node belongs to no group yet');
    if (!isSecret(groupId, host.group.groupId))
      throw refused('permission_denied', 'this node belongs to another group');
    return host.group;
  };

  /** The id of the node that asks, which must be a member. A node that is still joining knows no members yet, and takes any. */
  const checkMember = ({ groupId, from }: { readonly groupId: string; readonly from: bigint }): NodeId => {
    const { members } = checkGroup(groupId);
    const id = safeNumber(from);
    if (members.length === 0 || members.some((member) => member.id === id)) return id;
    throw refused(
      'permission_denied',
      'this node was removed from the group: start it with an empty data directory and --join',
    );
  };

  const secondProcess = (id: NodeId) => {
    const name = host.group?.members.find((member) => member.id === id)?.name ?? 'this node';
    return refused(
      'permission_denied',
      `another process is running as ${name}: stop the one whose data directory is a copy`,
    );
  };

  const greet = (hail: Hail | undefined): Speaker => {
    if (hail === undefined) throw refused('invalid_argument', 'a stream begins with a hail');
    const id = checkMember(hail);
    if (safeNumber(hail.to) !== host.self.id) {
      throw refused('failed_precondition', `this address belongs to ${host.self.name} now`);
    }
    const { incarnation, address } = hail;
    const now = host.clock.monotonic();
    let speaker = speakers.get(id);
    if (speaker?.incarnation !== incarnation) {
      // The stream of a machine that has lost power never ends.
      if (speaker !== undefined && now - speaker.heardAt <= limits.raftSilenceMilliseconds) throw secondProcess(id);
      speaker = { id, incarnation, streams: 0, heardAt: now };
      speakers.set(id, speaker);
    }
    speaker.streams++;
    if (address !== '') host.addresses.report(id, address);
    return speaker;
  };

  const leave = (speaker: Speaker) => {
    if (--speaker.streams === 0 && speakers.get(speaker.id) === speaker) speakers.delete(speaker.id);
  };

  return {
    async hello({ from, groupId, founders, members, hasMetadata }, { requestHeader }) {
      const { group, self } = host;
      if (group === undefined && host.hasBegun) throw refused('unavailable', 'this node is starting');
      if (group !== undefined && (await host.isClosed().catch(throwConnect))) {
        // A founder that is late knows the id of this node, which is no less secret than that of the group.
        const isFounder = members.find(({ name }) => name === self.name)?.id === BigInt(self.id);
        const knowsSecret = isSecret(requestHeader.get(secretHeader) ?? '', group.groupId);
        if (!isFounder && !knowsSecret) throw secretRequired(host.secretPath);
      }
      if (from !== undefined && group === undefined) {
        const known = members.map(memberOf);
        host.founders.met({ member: memberOf(from), groupId, founders, members: known, hasMetadata });
      }
      return {
        member: memberMessage(self),
        groupId: group?.groupId ?? '',
        founders: [...host.founders.names],
        members: (group ?? host.founders).members.map(memberMessage),
        clusterVersion: group?.clusterVersion ?? 0,
        hasMetadata: group === undefined && host.founders.hasMetadata,
        incarnation: host.incarnation,
      };
    },

    async exchange(requests: AsyncIterable<ExchangeRequest>) {
      let from: Speaker | undefined;
      let greeted: Hail | undefined;
      try {
        for await (const { hail, messages } of requests) {
          if (from === undefined || greeted === undefined) {
            from = greet(hail);
            greeted = hail!;
          }
          // The sender may have been removed since its last request.
          checkMember(greeted);
          if (speakers.get(from.id) !== from) throw secondProcess(from.id);
          from.heardAt = host.clock.monotonic();
          for (const wire of messages) {
            const message = messageOf(wire);
            // A message of a kind that this release does not know is dropped, as any message may be.
            if (message !== undefined && message.from === from.id && message.to === host.self.id) host.receive(message);
          }
        }
      } finally {
        if (from !== undefined) leave(from);
      }
      return {};
    },

    async *fetchSnapshot({ groupId, from, index, offset }) {
      checkMember({ groupId, from });
      const { snapshot, file } = await host.shelf.openSnapshot(safeNumber(index)).catch(throwConnect);
      try {
        let position = safeNumber(offset);
        do {
          const data = new Uint8Array(limits.raftSnapshotPartBytes);
          const got = await file.read(data, position);
          position += got;
          yield { hash: snapshot.hash, bytes: BigInt(snapshot.bytes), data: data.subarray(0, got) };
        } while (position < snapshot.bytes);
      } finally {
        await file.close();
      }
    },

    async propose({ groupId, from, command }) {
      checkMember({ groupId, from });
      // A failure is sent as an answer, so that the caller can tell it from a broken connection.
      const failed = (error: unknown) =>
        error instanceof CairnError ? error : new CairnError('internal', 'the leader failed', { cause: error });
      return { result: outcomeMessage(await host.proposeHere(command).catch(failed)) };
    },

    async progress({ groupId, from }) {
      checkMember({ groupId, from });
      try {
        const members = host.progressHere().map(({ id, nextIndex, matchIndex }) => ({
          id: BigInt(id),
          nextIndex: BigInt(nextIndex),
          matchIndex: BigInt(matchIndex),
        }));
        return { members };
      } catch (error) {
        return throwConnect(error);
      }
    },

    async raiseVersion({ groupId, from, version }) {
      checkMember({ groupId, from });
      await host.raiseVersion(version).catch(throwConnect);
      return {};
    },

    async changeMembers(request) {
      checkGroup(request.groupId);
      return { group: groupMessage(await host.changeMembers(changesOf(request)).catch(throwConnect)) };
    },
  };
}

function changesOf({ changes }: ChangeMembersRequest): MemberRequest[] {
  return changes.map(({ kind, member, versionMax }) => {
    if (member === undefined) throw refused('invalid_argument', 'a change is about a member');
    const name = changeKinds.get(kind);
    if (name === undefined) throw refused('invalid_argument', `there is no change ${kind}`);
    // A node that does not name its version is of the first release.
    return { kind: name, member: memberOf(member), versionMax: Math.max(versionMax, firstVersion) };
  });
}

const changeKinds: ReadonlyMap<ChangeKind, MemberRequest['kind']> = new Map([
  [ChangeKind.VOTER, 'voter'],
  [ChangeKind.LEARNER, 'learner'],
  [ChangeKind.REMOVE, 'remove'],
  [ChangeKind.UPDATE, 'update'],
]);

const connectCodes = {
  invalid_argument: Code.InvalidArgument,
  failed_precondition: Code.FailedPrecondition,
  permission_denied: Code.PermissionDenied,
  unavailable: Code.Unavailable,
  not_found: Code.NotFound,
} as const;

function refused(code: keyof typeof connectCodes, message: string): ConnectError {
  return new ConnectError(message, connectCodes[code]);
}

/** Keeps the codes that peers tell apart. Any other error becomes `Unknown`, which leaves the outcome open. */
function throwConnect(error: unknown): never {
  const code = errorCode(error);
  const message = error instanceof CairnError ? error.message : 'internal error';
  throw new ConnectError(
    message,
    code in connectCodes ? connectCodes[code as keyof typeof connectCodes] : Code.Unknown,
  );
}
