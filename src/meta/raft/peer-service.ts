// The RPC service that a node offers its peers. `hello` gives new nodes the group id, which every other call must
// carry; group-secret.ts says when it refuses. `changeMembers` accepts any caller with the id, so that new nodes can
// join; the rest accept only members. `exchange` also rejects a second process that claims a live node's id.

import { fromBinary } from '@bufbuild/protobuf';
import { Code, ConnectError, type ServiceImpl } from '@connectrpc/connect';
import type { Clock } from '../../base/clock.js';
import { CairnError, errorCode } from '../../base/errors.js';
import { metadataLimits } from '../../base/limits/metadata.js';
import { kib } from '../../base/units.js';
import type { ChangeMembersRequest, Hail, PeerService } from '../../gen/cairn/raft/v1/peer_service_pb.js';
import { ChangeMembersRequest_Change_Kind as ChangeKind } from '../../gen/cairn/raft/v1/peer_service_pb.js';
import { CommandResultSchema } from '../../gen/cairn/raft/v1/raft_pb.js';
import type { Message } from '../../lib/raft/message.js';
import type { NodeId } from '../../lib/raft/node-id.js';
import type { Bootstrap } from './bootstrap.js';
import type { ExchangeReceiver } from './exchange-stream.js';
import type { ForwardedProposals } from './forwarded-proposals.js';
import type { Group, Member } from './group.js';
import { isSecret, secretHeader, secretRequired } from './group-secret.js';
import { groupMessage, memberMessage, memberOf, safeNumber } from './raft-messages.js';
import type { SnapshotStore } from './snapshot-store.js';

/** Size of the chunks in which a snapshot is sent. */
const raftSnapshotPartBytes = 256 * kib;

export interface MemberRequest {
  /** `update` records the member's address, and changes nothing else. */
  readonly kind: 'voter' | 'learner' | 'remove' | 'update';
  readonly member: Member;
  /** The newest entry version that the member understands. */
  readonly versionMax?: number | undefined;
  /** If not empty, the change fails with `conflict` unless exactly these nodes are the members. */
  readonly expectedIds?: readonly NodeId[] | undefined;
}

/** What the service needs from its node. */
export interface PeerHost {
  readonly self: Member;
  /** Identifies this process. Regenerated at each start. */
  readonly incarnation: string;
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly addresses: { report(id: NodeId, address: string): void };
  /** Undefined until there is a group. */
  readonly group: Group | undefined;
  readonly snapshots: SnapshotStore;
  readonly bootstrap: Bootstrap;
  /** The node has belonged to a group, in this process or an earlier one. */
  readonly hasBegun: boolean;
  /** The path of the file with the group's secret. */
  readonly secretPath: string;
  /** Whether `hello` currently requires the group's secret. Throws `unavailable` while the node cannot know. */
  isClosed(): Promise<boolean>;
  /** Called when a member of another group expects another node of this name at this address. */
  onMistaken(callerAddress: string): void;
  receive(message: Message): void;
  readonly requests: PeerRequests;
}

export interface PeerRequests {
  readonly forwarded: Pick<ForwardedProposals, 'opened' | 'receive'>;
  /** Resolves with the encoded outcome. `unavailable` means that it was not proposed; after `timeout` the outcome is unknown. */
  proposeForPeer(command: Uint8Array): Promise<Uint8Array>;
  changeMembers(changes: readonly MemberRequest[]): Promise<Group>;
  raiseVersion(version: number): Promise<void>;
  /** The replication progress of all members. Throws `unavailable` unless this node is the leader. */
  progressHere(): readonly PeerProgress[];
}

export interface PeerProgress {
  readonly id: NodeId;
  readonly nextIndex: number;
  readonly matchIndex: number;
}

interface PeerProcess {
  readonly id: NodeId;
  readonly incarnation: string;
  streams: number;
  heardAt: number;
}

interface PeerHandlers {
  readonly calls: Omit<ServiceImpl<typeof PeerService>, 'exchange'>;
  /** Call this for each `Exchange` stream. */
  receiveExchange(): ExchangeReceiver;
}

export function peerService(host: PeerHost): PeerHandlers {
  /** The process that currently holds each node id. */
  const processes = new Map<NodeId, PeerProcess>();

  const checkGroup = (groupId: string) => {
    if (host.group === undefined) throw refused('unavailable', 'this node does not belong to a group yet');
    if (!isSecret(groupId, host.group.groupId))
      throw refused('permission_denied', 'this node belongs to another group');
    return host.group;
  };

  /** Returns the caller's id, and throws unless it is a member. A node that is still joining accepts any id. */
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

  /** A caller that knows this node's id is not mistaken: it belongs to the group that `cluster recover` has left. */
  const isForPredecessor = ({ groupId, to, toName }: Hail) =>
    !isSecret(groupId, host.group?.groupId ?? '') &&
    to !== BigInt(host.self.id) &&
    [host.self.name, ''].includes(toName);

  const greet = (hail: Hail | undefined): PeerProcess => {
    if (hail === undefined) throw refused('invalid_argument', 'a stream must start with a hail');
    if (isForPredecessor(hail)) host.onMistaken(hail.address);
    const id = checkMember(hail);
    if (safeNumber(hail.to) !== host.self.id) {
      throw refused('failed_precondition', `this address belongs to ${host.self.name} now`);
    }
    const { incarnation, address } = hail;
    const now = host.clock.monotonic();
    let peer = processes.get(id);
    if (peer?.incarnation !== incarnation) {
      // Go by silence, not by open streams: the stream of a machine that lost power never ends.
      if (peer !== undefined && now - peer.heardAt <= metadataLimits.raftSilenceMilliseconds) throw secondProcess(id);
      peer = { id, incarnation, streams: 0, heardAt: now };
      processes.set(id, peer);
    }
    peer.streams++;
    if (address !== '') host.addresses.report(id, address);
    return peer;
  };

  const leave = (peer: PeerProcess) => {
    if (--peer.streams === 0 && processes.get(peer.id) === peer) processes.delete(peer.id);
  };

  const receiveExchange = (): ExchangeReceiver => {
    let open: { readonly peer: PeerProcess; readonly hail: Hail; close(): void } | undefined;
    let checkedMembers: Group['members'] | undefined;
    return {
      take({ hail, messages, forwarded }) {
        if (open === undefined) {
          const peer = greet(hail);
          open = { peer, hail: hail!, close: host.requests.forwarded.opened(peer.id) };
        }
        const { peer } = open;
        // The sender may have been removed since its last request.
        if (host.group?.members !== checkedMembers) checkMember(open.hail);
        checkedMembers = host.group?.members;
        if (processes.get(peer.id) !== peer) throw secondProcess(peer.id);
        peer.heardAt = host.clock.monotonic();
        for (const message of messages)
          if (message.from === peer.id && message.to === host.self.id) host.receive(message);
        for (const item of forwarded) host.requests.forwarded.receive(peer.id, item);
      },
      end() {
        open?.close();
        if (open !== undefined) leave(open.peer);
      },
    };
  };

  const calls: PeerHandlers['calls'] = {
    async hello({ from, groupId, founders, members, hasMetadata }, { requestHeader }) {
      const { group, self } = host;
      if (group === undefined && host.hasBegun) throw refused('unavailable', 'this node is starting');
      if (group !== undefined && (await host.isClosed().catch(throwConnect))) {
        // A late initial member knows this node's id, which is as secret as the group's.
        const isInitialMember = members.find(({ name }) => name === self.name)?.id === BigInt(self.id);
        const knowsSecret = isSecret(requestHeader.get(secretHeader) ?? '', group.groupId);
        if (!isInitialMember && !knowsSecret) throw secretRequired(host.secretPath);
      }
      if (from !== undefined && group === undefined) {
        const known = members.map(memberOf);
        host.bootstrap.met({ member: memberOf(from), groupId, initialNames: founders, members: known, hasMetadata });
      }
      return {
        member: memberMessage(self),
        groupId: group?.groupId ?? '',
        founders: [...host.bootstrap.names],
        members: (group ?? host.bootstrap).members.map(memberMessage),
        clusterVersion: group?.clusterVersion ?? 0,
        hasMetadata: group === undefined && host.bootstrap.hasMetadata,
        incarnation: host.incarnation,
      };
    },

    async *fetchSnapshot({ groupId, from, index, offset }) {
      checkMember({ groupId, from });
      const { snapshot, file } = await host.snapshots.openSnapshot(safeNumber(index)).catch(throwConnect);
      try {
        let position = safeNumber(offset);
        do {
          const data = new Uint8Array(raftSnapshotPartBytes);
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
      return { result: fromBinary(CommandResultSchema, await host.requests.proposeForPeer(command)) };
    },

    async progress({ groupId, from }) {
      checkMember({ groupId, from });
      try {
        const members = host.requests.progressHere().map(({ id, nextIndex, matchIndex }) => ({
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
      await host.requests.raiseVersion(version).catch(throwConnect);
      return {};
    },

    async changeMembers(request) {
      checkGroup(request.groupId);
      return { group: groupMessage(await host.requests.changeMembers(changesOf(request)).catch(throwConnect)) };
    },
  };
  return { calls, receiveExchange };
}

function changesOf({ changes }: ChangeMembersRequest): MemberRequest[] {
  return changes.map(({ kind, member, versionMax, expectedMemberIds }) => {
    if (member === undefined) throw refused('invalid_argument', 'a change must name a member');
    const name = changeKinds.get(kind);
    if (name === undefined) throw refused('invalid_argument', `unknown change kind ${kind}`);
    return {
      kind: name,
      member: memberOf(member),
      versionMax,
      expectedIds: expectedMemberIds.map(safeNumber),
    };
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
  conflict: Code.Aborted,
} as const;

function refused(code: keyof typeof connectCodes, message: string): ConnectError {
  return new ConnectError(message, connectCodes[code]);
}

/** Preserves the codes that peers distinguish. Any other error becomes `Unknown`, meaning an unknown outcome. */
function throwConnect(error: unknown): never {
  const code = errorCode(error);
  const message = error instanceof CairnError ? error.message : 'internal error';
  throw new ConnectError(
    message,
    code in connectCodes ? connectCodes[code as keyof typeof connectCodes] : Code.Unknown,
  );
}
