// Converts a Connect GET into the equivalent POST. Connect would take the message from the query by itself, and so decompress
// and decode it before admission, and without the method's limits.

import { Code, ConnectError } from '@connectrpc/connect';
import type { UniversalServerRequest } from '@connectrpc/connect/protocol';

/** Changes the request's headers in place, and returns the POST's body. `body` throws if the call was not admitted. */
export function getAsPost(
  { url, header }: Pick<UniversalServerRequest, 'url' | 'header'>,
  body: AsyncIterable<Uint8Array>,
): AsyncIterable<Uint8Array> {
  const query = new URL(url).searchParams;
  const encoding = query.get('encoding');
  // Without a content type, Connect responds with 415.
  if (encoding === 'json' || encoding === 'proto') header.set('content-type', `application/${encoding}`);
  else header.delete('content-type');
  header.set('content-encoding', encodeURIComponent(query.get('compression') ?? 'identity'));
  return (async function* () {
    for await (const { length } of body) {
      if (length > 0) throw new ConnectError('a GET must not have a body', Code.InvalidArgument);
    }
    yield new Uint8Array(Buffer.from(query.get('message') ?? '', query.get('base64') === '1' ? 'base64url' : 'utf8'));
  })();
}
