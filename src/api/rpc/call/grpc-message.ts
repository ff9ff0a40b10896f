// Encodes `grpc-message` as the gRPC specification does, which escapes only `%` and characters outside printable ASCII.
// Connect uses URL encoding (`%2F` for a slash), which grpc-js would display undecoded.

import { shortened } from '../../common/error-map.js';

const header = 'grpc-message';

/** Re-encodes gRPC trailers in place. gRPC-Web needs no change, because its clients use URL decoding. */
export function withPlainMessage(trailers: Headers): Headers {
  const message = trailers.get(header);
  if (message !== null) {
    trailers.set(header, shortened(decodeURIComponent(message)).replace(/[^ -$&-~]+/gu, encodeURIComponent));
  }
  return trailers;
}
