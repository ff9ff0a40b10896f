// The one check of a server's release. An older server ignores the fields that it does not know, so a call that relies on a
// condition or a guard makes this check first.

import { createClient, type Transport } from '@connectrpc/connect';
import { CairnError, errorCode } from '../../base/errors.js';
import { ClusterService } from '../../gen/cairn/v1/cluster_service_pb.js';
import { called } from '../transport/called.js';

/** A server that has passed is not asked again. One that has failed may be upgraded meanwhile. */
const passed = new WeakSet<Transport>();

/** Throws `unimplemented` with the reason `old_server`. Only servers of 0.12.0 and later report a release. */
export async function requireCurrentServer(transport: Transport, signal: AbortSignal | undefined): Promise<void> {
  if (passed.has(transport)) return;
  const call = createClient(ClusterService, transport).getTime({}, signal && { signal });
  const response = await called(call, signal).catch((error: unknown) => {
    if (errorCode(error) !== 'unimplemented') throw error;
  });
  if (!response?.release) {
    const message = 'the server is older than 0.12.0, and would ignore the guards of this call: upgrade it first';
    throw new CairnError('unimplemented', message, { reason: 'old_server' });
  }
  passed.add(transport);
}
