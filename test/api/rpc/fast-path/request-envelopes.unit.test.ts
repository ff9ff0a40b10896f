import { expect, it } from 'vitest';
import { dataMessage } from '../../../../src/api/rpc/call/method-rules.js';
import { Http2Exchange } from '../../../../src/api/rpc/fast-path/http2-exchange.js';
import { RequestEnvelopes } from '../../../../src/api/rpc/fast-path/request-envelopes.js';
import { envelopeHeadBytes, envelopeOf } from '../../../../src/base/network/envelope.js';
import type { ServerStream, StreamListener } from '../../../../src/lib/http2/server-stream.js';

it('reopens the window only by what a slow consumer has taken', () => {
  let creditedBytes = 0;
  const stream = {
    headers: {},
    socket: {},
    listen: ({ data }: StreamListener) => data(Buffer.from(envelopeOf(new Uint8Array(300_000)))),
    taken(bytes: number) {
      creditedBytes += bytes;
    },
  };
  const exchange = new Http2Exchange({}, stream as unknown as ServerStream, {});
  const envelopes = new RequestEnvelopes(exchange, dataMessage, undefined);
  exchange.listen({ data: (piece) => envelopes.take(piece), end() {}, closed() {} });
  envelopes.nextHead();
  for (const takenBytes of [100_000, 200_000, 300_000]) {
    for (let left = 100_000; left > 0;) left -= envelopes.nextRun(left)!.length;
    envelopes.resume();
    expect(creditedBytes).toBe(envelopeHeadBytes + takenBytes);
  }
});
