// The status of an etcd cluster: its leader and its members' progress. etcd's leader does not report on its followers,
// so each member is queried directly. A peer's `matchIndex` is its own Raft index, or 0 if it does not respond.

import type { CallOptions } from '@connectrpc/connect';
import { errorCode } from '../../base/errors.js';
import type { Member, StatusResponse } from '../../gen/etcd/etcdserverpb_pb.js';
import type { KvStatus, NodeRole, PeerStatus } from '../kv.js';
import type { EtcdClient } from './etcd-client.js';

/** Timeout of a status request to an etcd member, which blocks other calls. */
const etcdStatusMillisecondsMax = 2000;

/** `prefix` is that of the keys which the user may read. */
export async function etcdStatus(client: EtcdClient, prefix: Uint8Array): Promise<KvStatus> {
  try {
    return await statusWithMembers(client);
  } catch (error) {
    // Some releases of etcd, such as 3.6.5, reserve `Status` for root.
    if (errorCode(error) !== 'permission_denied') throw error;
    return statusWithoutMembers(client, prefix);
  }
}

/** A linearizable read proves that there is a leader, but does not name it, the member's role or any Raft index. */
async function statusWithoutMembers(client: EtcdClient, prefix: Uint8Array): Promise<KvStatus> {
  const { header } = await client.read((etcd, call) => etcd.kv.range({ key: prefix, countOnly: true }, call));
  return {
    engine: 'etcd',
    nodeId: idText(header!.memberId),
    role: 'follower',
    term: Number(header!.raftTerm),
    leaderId: 'unknown',
    commitIndex: 0,
    appliedIndex: 0,
    revision: Number(header!.revision),
    peers: [],
  };
}

async function statusWithMembers(client: EtcdClient): Promise<KvStatus> {
  const [own, members] = await client.read(async (etcd, call) => {
    const [status, list] = await Promise.all([etcd.maintenance.status({}, call), etcd.cluster.memberList({}, call)]);
    return [status, list.members] as const;
  });
  const ownId = own.header!.memberId;
  const others = members.filter((member) => member.ID !== ownId).sort((a, b) => (a.ID < b.ID ? -1 : 1));
  return {
    engine: 'etcd',
    nodeId: idText(ownId),
    role: roleOf(own),
    term: Number(own.raftTerm),
    leaderId: own.leader === 0n ? undefined : idText(own.leader),
    commitIndex: Number(own.raftIndex),
    appliedIndex: Number(own.raftAppliedIndex),
    revision: Number(own.header!.revision),
    peers: own.leader === 0n ? [] : await Promise.all(others.map((member) => peerStatus(client, member))),
  };
}

async function peerStatus(client: EtcdClient, member: Member): Promise<PeerStatus> {
  const call: CallOptions = { timeoutMs: etcdStatusMillisecondsMax, signal: client.closing };
  const [url] = member.clientURLs;
  const status =
    url === undefined
      ? undefined
      : await client
          .login()
          .then((headers) => client.connectionTo(url).maintenance.status({}, { headers, ...call }))
          .catch(() => undefined);
  const matchIndex = Number(status?.raftIndex ?? 0n);
  return {
    nodeId: idText(member.ID),
    address: (member.peerURLs[0] ?? '').replace(/^https?:\/\//, ''),
    nextIndex: matchIndex + 1,
    matchIndex,
  };
}

function roleOf({ header, leader, isLearner }: StatusResponse): NodeRole {
  if (isLearner) return 'learner';
  if (leader === 0n) return 'candidate';
  return leader === header!.memberId ? 'leader' : 'follower';
}

/** Hexadecimal, as etcd's own tools show it. */
function idText(id: bigint): string {
  return id.toString(16);
}
