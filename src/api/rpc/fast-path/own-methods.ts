// Cairn's own methods on the fast path. Gateways add theirs to this list when the server is put together.

import { BlobService } from '../../../gen/cairn/v1/blob_service_pb.js';
import { MetaService } from '../../../gen/cairn/v1/meta_service_pb.js';
import { ContentAddressableStorage } from '../../../gen/zako/v1/cas/cas_pb.js';
import { Transport } from '../../../gen/zako/v1/transport/transport_pb.js';
import type { KvStore } from '../../../meta/kv.js';
import type { BlobDeps } from '../blobs/blob-deps.js';
import { metaCalls } from '../services/meta-service.js';
import { laneBatchRead } from './batch-read.js';
import { laneBatchWrite } from './batch-write.js';
import { laneDownload, laneReadSlice } from './download.js';
import type { LaneMethod } from './method.js';
import { laneMethod, laneUnary } from './method.js';
import { laneFindMissing, laneNegotiate } from './negotiate.js';
import { laneUpload } from './upload.js';

/** Only the main thread passes `kv`. */
export function ownMethods(deps: BlobDeps & { readonly kv?: KvStore | undefined }): LaneMethod[] {
  const { getKey, rangeKeys, commitTxn } = MetaService.method;
  const { findMissing, batchRead, batchWrite, readSlice } = BlobService.method;
  const blobMethods = [
    laneMethod(Transport.method.download, (call, messages) => laneDownload(deps, call, messages)),
    laneMethod(Transport.method.upload, (call, messages) => laneUpload(deps, call, messages)),
    laneMethod(ContentAddressableStorage.method.negotiateBlobs, (call, messages) =>
      laneNegotiate(deps, call, messages),
    ),
    laneMethod(findMissing, (call, messages) => laneFindMissing(deps, call, messages)),
    laneMethod(batchRead, (call, messages) => laneBatchRead(deps, call, messages)),
    laneMethod(batchWrite, (call, messages) => laneBatchWrite(deps, call, messages)),
    laneMethod(readSlice, (call, messages) => laneReadSlice(deps, call, messages)),
  ];
  if (deps.kv === undefined) return blobMethods;
  const calls = metaCalls(deps.kv);
  const metaMethods = [
    laneUnary(getKey, calls.getKey),
    laneUnary(rangeKeys, (request) => calls.rangeKeys(request, false)),
    laneUnary(commitTxn, (request) => calls.commitTxn(request, false)),
  ];
  return [...blobMethods, ...metaMethods.map((method) => ({ ...method, isText: true }))];
}
