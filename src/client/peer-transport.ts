// A node's connections to another node of its cluster. The node's token is all that their calls need. No call is repeated: callers
// have other nodes to ask, and want to know soon.

import type { Clock } from '../base/clock.js';
import { CairnError, errorCode } from '../base/errors.js';
import { limits } from '../base/limits.js';
import type { Span, Tracer } from '../base/tracer.js';
import { type Answer, GrpcConnection, type KnownProtocol, type StreamedCall } from './grpc/grpc-connection.js';
import { type ClientTransport, transfersOver } from './node-transport.js';
import { addressOf } from './transport/address.js';
import type { ConnectOptions } from './transport/connect-options.js';

export interface PeerTransportOptions extends Pick<ConnectOptions, 'ca' | 'cert' | 'key'> {
  /** The token that this node presents now. */
  readonly token: () => Promise<string>;
  readonly clock: Clock;
  /** Told of the calls, so that they can be followed to the other node. */
  readonly tracer?: Tracer | undefined;
}

/** Connects with the first call. Throws `invalid_argument` for an address that is not valid. */
export function openPeerTransport(
  url: string,
  { token, clock, tracer, ...credentials }: PeerTransportOptions,
): ClientTransport {
  const address = addressOf(url);
  const options: ConnectOptions = {
    ...credentials,
    connectTimeoutMilliseconds: limits.peerConnectMilliseconds,
    timeoutMilliseconds: limits.peerSilenceMilliseconds,
    streamTimeoutMilliseconds: limits.peerSilenceMilliseconds,
  };
  const known: KnownProtocol = { protocol: 'grpc' };
  const calls = new GrpcConnection(address, clock, options, known);
  const transfers = new GrpcConnection(address, clock, options, known);
  const openOn = async (connection: GrpcConnection, call: StreamedCall) => {
    const span = tracer?.begin(call.method.slice(1), address.host);
    try {
      const answer = await connection.open(call, async () => ({ ...span?.headers, 'x-cairn-node': await token() }));
      return span === undefined ? answer : endingWith(answer, span);
    } catch (error) {
      span?.end(error);
      if (errorCode(error) !== 'unauthenticated') throw error;
      // One of the two has not heard of a new key yet, their clocks are far apart, or they do not share their metadata.
      throw new CairnError('unavailable', `${address.host} does not know this node: do their clocks agree?`, {
        cause: error,
      });
    }
  };
  return {
    call: async (method, envelopes, signal) => (await openOn(calls, { method, envelopes, signal })).only(),
    ...transfersOver((call) => openOn(transfers, call)),
    concurrency: async () => limits.clientTransfersCountMax,
    close() {
      calls.close();
      transfers.close();
    },
  };
}

/** The same answer, with which the span ends. */
function endingWith(answer: Answer, span: Span): Answer {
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
    next: () => taken(answer.next(), (message) => message === undefined),
    only: () => taken(answer.only(), () => true),
    giveUp() {
      answer.giveUp();
      span.end();
    },
  };
}
