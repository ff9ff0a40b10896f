// zako.v1.transport.Transport: moves the bytes of single blobs.

import type { ServiceImpl } from '@connectrpc/connect';
import type { Transport } from '../../../gen/zako/v1/transport/transport_pb.js';
import type { BlobDeps } from './blob-deps.js';
import { download } from './download.js';
import { upload } from './upload.js';

export function transportService(deps: BlobDeps): ServiceImpl<typeof Transport> {
  return {
    download: (request, context) => download(deps, request, context),
    upload: (requests, context) => upload(deps, requests, context),
  };
}
