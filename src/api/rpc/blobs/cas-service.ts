// zako's blob services. ContentAddressableStorage finds missing blobs and issues transport tokens; Transport transfers
// blobs.
// These are the general handlers of the core protocol. Binary calls of all methods but GetTransportDetails normally run
// negotiate.ts, upload.ts and download.ts in ../fast-path instead.

import type { ServiceImpl } from '@connectrpc/connect';
import { CairnError } from '../../../base/errors.js';
import type { ContentAddressableStorage } from '../../../gen/zako/v1/cas/cas_pb.js';
import { Protocol } from '../../../gen/zako/v1/net/net_pb.js';
import type { Transport } from '../../../gen/zako/v1/transport/transport_pb.js';
import { forReading } from '../../auth/blob-protection.js';
import { callerKey, protectionOf } from '../call/call-state.js';
import { localEndpoint, type SocketEndpoint, toSocketAddress } from '../call/peer.js';
import type { TokenHolders } from '../call/token-holders.js';
import type { TransportTokens } from '../call/transport-tokens.js';
import { untilAborted } from '../call/until-aborted.js';
import type { BlobDeps } from './blob-deps.js';
import { download } from './download.js';
import { findMissing } from './missing-digests.js';
import { upload } from './upload.js';

export interface CasServiceDeps extends BlobDeps {
  readonly tokens: TransportTokens;
  readonly tokenHolders: TokenHolders;
  /** The address that clients should transfer blobs to; by default the one that they connected to. */
  readonly advertise?: SocketEndpoint | undefined;
  readonly recommendedConcurrency: number;
}

export function casService(deps: CasServiceDeps): ServiceImpl<typeof ContentAddressableStorage> {
  return {
    /** Sends one response per request, in order, even if nothing is missing: silence would look like a slow server. */
    async *negotiateBlobs(requests, context) {
      const [{ signal }, protection] = [context, protectionOf(context)];
      for await (const { blobDigests } of untilAborted(requests, signal)) {
        const { missing, keptUntilMs } = await findMissing(deps, { digests: blobDigests, protection }, signal);
        yield { missingBlobDigests: missing, keptUntilMs };
      }
    },

    getTransportDetails({ supportedProtocols }, context) {
      if (!supportedProtocols.includes(Protocol.grpc)) {
        throw new CairnError('failed_precondition', 'supported_protocols must include grpc');
      }
      const endpoint = deps.advertise ?? localEndpoint(context);
      const authToken = deps.tokens.issue();
      deps.tokenHolders.hold(authToken, context.values.get(callerKey));
      return {
        ...(endpoint && { serverAddr: toSocketAddress(endpoint) }),
        authToken,
        recommendedConcurrency: deps.recommendedConcurrency,
      };
    },
  };
}

export function transportService(deps: BlobDeps): ServiceImpl<typeof Transport> {
  return {
    download: (request, context) => download(forReading(deps, protectionOf(context)), request, context),
    upload: (requests, context) => upload(deps, requests, context),
  };
}
