// The message of an error in gRPC's trailers, in the encoding of gRPC's specification: only percent signs, and what is not
// printable ASCII, are percent-encoded. The library that writes our trailers encodes as URLs do, a slash as `%2F`, and grpc-js
// would show it like that.

import { shortened } from '../../common/error-map.js';

const header = 'grpc-message';

/** Corrects the trailers of gRPC in place. Those of gRPC-Web need no correction: its clients decode as URLs do. */
export function withPlainMessage(trailers: Headers): Headers {
  const message = trailers.get(header);
  if (message !== null) {
    trailers.set(header, shortened(decodeURIComponent(message)).replace(/[^ -$&-~]+/gu, encodeURIComponent));
  }
  return trailers;
}
