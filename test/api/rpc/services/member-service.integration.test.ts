// Removals from a real Raft group, which overlap.

import { expect, it } from 'vitest';
import { memberService } from '../../../../src/api/rpc/services/member-service.js';
import { systemClock } from '../../../../src/base/clock.js';
import { membersOf } from '../../../../src/meta/raft/members.js';
import { bootstrapGroup } from '../../../support/cluster/raft-nodes.js';
import { withDirectory } from '../../../support/stores/local-store.js';

it('checks a removal again if another has taken effect since its check', () =>
  withDirectory(async (directory) => {
    const group = await bootstrapGroup(directory, 3);
    try {
      const leads = ({ node }: (typeof group)[number]) => node.status().role === 'leader';
      await expect.poll(() => group.some(leads)).toBe(true);
      const [leader, follower, third] = group.toSorted((a, b) => Number(leads(b)) - Number(leads(a)));
      const members = membersOf(follower!.node);
      const [checked, overtaken] = [Promise.withResolvers<void>(), Promise.withResolvers<void>()];
      async function removalObstacle() {
        const { length } = await members.list();
        checked.resolve();
        await overtaken.promise;
        return length < 3 ? 'it is needed now' : undefined;
      }
      const service = memberService(members, { removalObstacle }, systemClock);
      const removal = service.removeMember(
        { $typeName: 'cairn.v1.RemoveMemberRequest', nodeId: follower!.name },
        undefined!,
      );
      await checked.promise;
      await membersOf(leader!.node).remove(third!.name);
      overtaken.resolve();
      await expect(removal).rejects.toThrow('it is needed now');
    } finally {
      await Promise.all(group.map(({ kv }) => kv.close()));
    }
  }));
