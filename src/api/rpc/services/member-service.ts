// cairn.v1.MemberService: the membership of the metadata's Raft group. For admins only.

import type { ServiceImpl } from '@connectrpc/connect';
import { type Clock, sleep } from '../../../base/clock.js';
import { CairnError, errorCode } from '../../../base/errors.js';
import type { ClusterHealthSource } from '../../../cluster/cluster.js';
import type { MemberService } from '../../../gen/cairn/v1/member_service_pb.js';
import type { MemberInfo, Members } from '../../../meta/raft/members.js';

/** How often a removal is checked and tried while other membership changes intervene, and the pause in between. */
const removalAttemptsCountMax = 10;
const removalRetryMilliseconds = 200;

export function memberService(
  members: Members,
  health: Pick<ClusterHealthSource, 'removalObstacle'> | undefined,
  clock: Pick<Clock, 'after'>,
): ServiceImpl<typeof MemberService> {
  return {
    listMembers: async () => ({ members: (await members.list()).map(message) }),
    async removeMember({ nodeId }) {
      for (let attempt = 1; ; attempt++) {
        // Two removals that are safe alone may not be so together, so the check holds only for these members.
        const checked = await members.list();
        const obstacle = await health?.removalObstacle(nodeId);
        if (obstacle !== undefined) throw new CairnError('failed_precondition', `cannot remove ${nodeId}: ${obstacle}`);
        try {
          return { members: (await members.remove(nodeId, checked)).map(message) };
        } catch (error) {
          if (errorCode(error) !== 'conflict' || attempt === removalAttemptsCountMax) throw error;
        }
        await sleep(clock, removalRetryMilliseconds);
      }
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
