// The transport between cluster nodes, authenticated by the node token. Each call names its recipient. The transport never
// retries: callers can try another node.

import type { Clock } from '../base/clock.js';
import { CairnError, errorCode } from '../base/errors.js';
import { clientLimits } from '../base/limits/client.js';
import type { Span, Tracer } from '../base/monitoring/tracer.js';
import { encodeRecipient, recipientHeader } from '../base/network/recipient.js';
import { kib } from '../base/units.js';
import { GrpcConnection, type KnownServer, type ResponseStream, type StreamedCall } from './grpc/grpc-connection.js';
import type { SessionOptions } from './grpc/http2-session.js';
import { type ClientTransport, transfersOver } from './node-transport.js';
import { addressOf } from './transport/address.js';
import { peerCertificateProblem } from './transport/connection-failure.js';
import { Link, totalTraffic } from './transport/link.js';

/** Timeouts between nodes: connecting, and inactivity during a call. */
const peerConnectMilliseconds = 3000;
const peerSilenceMilliseconds = 10_000;
/** A longer request, such as a batch of chunks, uses the connection for transfers, so that it delays no lookup. */
const promptCallBytesMax = 256 * kib;

export interface PeerTransportOptions extends Pick<SessionOptions, 'currentTls'> {
  /** Returns this node's current token. */
  readonly token: () => Promise<string>;
  readonly clock: Clock;
  /** Creates a span for each call, and propagates it to the other node. */
  readonly tracer?: Tracer | undefined;
}

/** Connects on the first call. Throws `invalid_argument` for an invalid address. */
export function openPeerTransport(
  { nodeId, url }: { readonly nodeId: string; readonly url: string },
  { token, clock, tracer, currentTls }: PeerTransportOptions,
): ClientTransport {
  const address = addressOf(url);
  const recipient = encodeRecipient(nodeId);
  const options: SessionOptions = {
    currentTls,
    // Each open upload keeps a stream to its replicas, and other calls must not wait for those.
    retiresWhenFull: true,
    connectTimeoutMilliseconds: peerConnectMilliseconds,
    timeoutMilliseconds: peerSilenceMilliseconds,
    streamTimeoutMilliseconds: peerSilenceMilliseconds,
  };
  const known: KnownServer = { protocol: 'grpc', link: new Link('never') };
  const calls = new GrpcConnection(address, clock, options, known);
  const transfers = new GrpcConnection(address, clock, options, known);
  const openOn = async (connection: GrpcConnection, call: StreamedCall) => {
    const span = tracer?.begin(call.method.slice(1), address.host);
    try {
      const response = await connection.open(call, async () => ({
        'x-cairn-node': await token(),
        [recipientHeader]: recipient,
        ...span?.headers,
      }));
      return span === undefined ? response : endingWith(response, span);
    } catch (error) {
      span?.end(error);
      const problem = peerCertificateProblem(error);
      if (problem !== undefined)
        throw new CairnError('unavailable', `${address.host} ${problem.cause}: ${problem.remedy}`, { cause: error });
      if (errorCode(error) !== 'unauthenticated') throw error;
      // One node has not seen a new signing key yet, the clocks are skewed, or the nodes use different metadata.
      throw new CairnError(
        'unavailable',
        `${address.host} rejected this node's token: it is in another cluster, or their clocks differ`,
        {
          cause: error,
        },
      );
    }
  };
  return {
    async call(method, envelopes, signal) {
      const connection = envelopes.length > promptCallBytesMax ? transfers : calls;
      return (await openOn(connection, { method, envelopes, signal })).only();
    },
    ...transfersOver((call) => openOn(transfers, call)),
    concurrency: async () => clientLimits.clientTransfersCountMax,
    traffic: () => totalTraffic([known.link]),
    close() {
      calls.close();
      transfers.close();
    },
  };
}

/** Wraps a response so that the span ends with it. */
function endingWith(response: ResponseStream, span: Span): ResponseStream {
  const taken = async <T>(message: Promise<T>, isLast: (message: T) => boolean): Promise<T> => {
    try {
      const given = await message;
      if (isLast(given)) span.end();
      return given;
    } catch (error) {
      span.end(error);
      throw error;
    }
  };
  return {
    next: () => taken(response.next(), (message) => message === undefined),
    only: () => taken(response.only(), () => true),
    isOutdated: () => response.isOutdated(),
    giveUp() {
      response.giveUp();
      span.end();
    },
  };
}
