// Builds what CopyService calls, for clients and for other nodes.

import type { CopyCalls } from '../../api/rpc/services/copy-service.js';
import type { Savings } from '../../savings/savings.js';
import { localForms } from '../../store/copy/local-forms.js';
import { clusterForms } from '../../store/replicated/read/cluster-forms.js';
import type { Foundation } from './foundation.js';

/** The capability of a node that takes its replicas as frames. */
export const takesFrames = 'takes-frames';

/** Undefined for a tier. */
export function composeCopies(
  { backend, nodeView }: Foundation,
  savings: Savings | undefined,
): { readonly ofClients: CopyCalls; readonly ofNodes: CopyCalls } | undefined {
  if (savings === undefined || backend.savings === undefined) return undefined;
  const { replication } = backend;
  const { trustsCopies = false } = backend.savings;
  const local = localForms(backend.nodeStore, backend.savings.store);
  const ofNodes: CopyCalls = {
    forms: local,
    storeChunked: savings.storeChunked,
    async acceptedForms() {
      const { frames, chunks } = await savings.acceptedForms();
      const replicas = replication === undefined ? [] : nodeView.nodes.list();
      const allTakeFrames = replicas.every(({ capabilities }) => capabilities.includes(takesFrames));
      return { frames: frames && allTakeFrames, chunks, trustsCopies };
    },
  };
  const forms = replication && clusterForms({ local, map: replication.map, formsAt: replication.formsAt });
  return { ofNodes, ofClients: { ...ofNodes, forms: forms ?? local } };
}
