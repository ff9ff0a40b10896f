// Builds what CopyService calls, for clients and for other nodes.

import type { CopyCalls } from '../../api/rpc/services/copy-service.js';
import type { Savings } from '../../savings/savings.js';
import { localForms } from '../../store/copy/local-forms.js';
import { clusterForms } from '../../store/replicated/read/cluster-forms.js';
import type { Foundation } from './foundation.js';

/** Undefined for a tier. */
export function composeCopies(
  { backend }: Foundation,
  savings: Savings | undefined,
): { readonly ofClients: CopyCalls; readonly ofNodes: CopyCalls } | undefined {
  if (savings === undefined || backend.savings === undefined) return undefined;
  const { replication } = backend;
  const { trustsCopies = false } = backend.savings;
  const local = localForms(backend.nodeStore, backend.savings.store);
  const ofNodes: CopyCalls = {
    forms: local,
    storeChunked: savings.storeChunked,
    acceptedForms: async () => ({ ...(await savings.acceptedForms()), trustsCopies }),
  };
  const forms = replication && clusterForms({ local, map: replication.map, formsAt: replication.formsAt });
  return { ofNodes, ofClients: { ...ofNodes, forms: forms ?? local } };
}
