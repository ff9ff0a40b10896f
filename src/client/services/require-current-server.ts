// The release check of RPC clients. `GetTime` needs no rights, and tiers serve it.

import { createClient, type Transport } from '@connectrpc/connect';
import { errorCode } from '../../base/errors.js';
import { ClusterService } from '../../gen/cairn/v1/cluster_service_pb.js';
import { checkRelease } from '../release-check.js';
import { called } from '../transport/called.js';

/** See `checkRelease`. */
export function requireCurrentServer(transport: Transport, signal: AbortSignal | undefined): Promise<void> {
  return checkRelease(transport, () => releaseOf(transport), signal);
}

async function releaseOf(transport: Transport): Promise<string | undefined> {
  try {
    return (await called(createClient(ClusterService, transport).getTime({}))).release;
  } catch (error) {
    if (errorCode(error) !== 'unimplemented') throw error;
    return undefined;
  }
}
