// A real Raft node, with messages that its peers rarely send.

import { expect, it, vi } from 'vitest';
import { bootstrapGroup } from '../../support/cluster/raft-nodes.js';
import { withDirectory } from '../../support/stores/local-store.js';

it('fetches snapshots again after an offer from a leader whose address it does not know', () =>
  withDirectory(async (directory) => {
    const logger = { info() {}, warn: vi.fn() };
    const { node, kv } = (await bootstrapGroup(directory, 1, {}, { logger }))[0]!;
    try {
      for (const term of [100, 200]) {
        logger.warn.mockClear();
        const snapshot = { ...node.group!, index: 1000, term };
        node.receive({ type: 'snapshot', from: 7, to: node.self.id, term, snapshot });
        await expect.poll(() => logger.warn).toHaveBeenCalledWith(expect.anything(), 'failed to fetch a snapshot');
      }
    } finally {
      await kv.close();
    }
  }));
