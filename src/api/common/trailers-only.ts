// gRPC's Trailers-Only response: an error before the first message is one HEADERS frame that ends the stream. Separate
// response headers would commit the call, after which a client's retry policy no longer applies (gRFC A6).

/** Whether a response without messages sends these trailers as part of its headers. */
export function isTrailersOnly(trailers: Readonly<Record<string, unknown>>): boolean {
  const status = trailers['grpc-status'];
  return status !== undefined && status !== '0';
}
