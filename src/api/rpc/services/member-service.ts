// cairn.v1.MemberService: the membership of the metadata's Raft group. For admins only.

import type { ServiceImpl } from '@connectrpc/connect';
import { CairnError } from '../../../base/errors.js';
import type { ClusterHealthSource } from '../../../cluster/cluster.js';
import type { MemberService } from '../../../gen/cairn/v1/member_service_pb.js';
import type { MemberInfo, Members } from '../../../meta/raft/members.js';

export function memberService(
  members: Members,
  health: Pick<ClusterHealthSource, 'removalObstacle'> | undefined,
): ServiceImpl<typeof MemberService> {
  return {
    listMembers: async () => ({ members: (await members.list()).map(message) }),
    async removeMember({ nodeId }) {
      const obstacle = await health?.removalObstacle(nodeId);
      if (obstacle !== undefined) throw new CairnError('failed_precondition', `cannot remove ${nodeId}: ${obstacle}`);
      return { members: (await members.remove(nodeId)).map(message) };
    },
    async transferLeadership({ nodeId }) {
      await members.transferLeadership(nodeId);
      return {};
    },
  };
}

function message({ name, id, address, isVoter }: MemberInfo) {
  return { nodeId: name, raftId: BigInt(id), address, isVoter };
}
