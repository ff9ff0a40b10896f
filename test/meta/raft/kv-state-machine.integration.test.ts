import { join } from 'node:path';
import { expect, it, vi } from 'vitest';
import { CairnError } from '../../../src/base/errors.js';
import { storeLimits } from '../../../src/base/limits/store.js';
import { nodeFileSystem } from '../../../src/lib/log/node-file-system.js';
import { initialGroup } from '../../../src/lib/raft/recovery.js';
import { textKey } from '../../../src/meta/keys.js';
import { encodeCommand } from '../../../src/meta/raft/command-codec.js';
import { groupAfter } from '../../../src/meta/raft/group.js';
import { KvStateMachine } from '../../../src/meta/raft/kv-state-machine.js';
import { SnapshotStore } from '../../../src/meta/raft/snapshot-store.js';
import { withDirectory } from '../../support/stores/local-store.js';
import { ManualClock } from '../../support/time/manual-clock.js';

it.each(['no_space', 'overloaded', 'storage'] as const)(
  'holds committed entries while their changes fail with %s',
  (code) =>
    withDirectory(async (directory) => {
      const clock = new ManualClock();
      const group = { ...initialGroup([1], 1), groupId: 'group', members: [{ id: 1, name: 'a', address: 'a:1' }] };
      const machine = await KvStateMachine.open(
        {
          fs: nodeFileSystem,
          directory: join(directory, 'state'),
          clock,
          snapshots: await SnapshotStore.open(nodeFileSystem, join(directory, 'snapshots')),
          onReplaced: () => {},
          onGroup: () => {},
          refuse: () => {},
        },
        async () => ({ group }),
      );
      const key = textKey('key');
      const data = encodeCommand({ kind: 'txn', txn: { success: [{ kind: 'put', key, value: textKey('value') }] } });
      const entry = { index: group.index + 1, term: 1, kind: 'command' as const, version: 1, data };
      vi.spyOn(machine.state, 'apply').mockRejectedValueOnce(new CairnError(code, 'not now'));
      const done = vi.fn();
      machine.apply({ entries: [entry], after: groupAfter(group, entry) }, () => {}, done);
      await expect.poll(() => clock.waiting).toBe(1);
      expect(machine.isBlocked).toBe(true);
      expect(done).not.toHaveBeenCalled();
      clock.advance(storeLimits.diskRetryMilliseconds);
      await expect.poll(() => done).toHaveBeenCalledWith(undefined, [expect.objectContaining({ succeeded: true })]);
      expect(Buffer.from((await machine.state.get(key, {}))!.value).toString()).toBe('value');
      expect(machine.isBlocked).toBe(false);
      await machine.close();
    }),
);
