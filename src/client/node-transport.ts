// A client's connections to a server at any of several addresses. Each address has one connection
// for calls and one for transfers, so that no question waits behind the bytes of blobs.

import { type Clock, systemClock } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { failedToConnect } from '../base/failed-to-connect.js';
import { limits } from '../base/limits.js';
import { type Random, systemRandom } from '../base/random.js';
import { upload } from './blobs/upload.js';
import {
  type Answer,
  type GrpcCalls,
  GrpcConnection,
  type KnownProtocol,
  type StreamedCall,
} from './grpc/grpc-connection.js';
import { readRange, readSlice } from './grpc/read-range.js';
import { closedError } from './pending-calls.js';
import { type Address, addressOf } from './transport/address.js';
import { Attempts, isForOthers } from './transport/attempts.js';
import type { BlobConnection } from './transport/blob-connection.js';
import type { ConnectOptions } from './transport/connect-options.js';
import { isBrokenConnection } from './transport/error-codes.js';
import { isRepeatable } from './transport/methods.js';
import { TransportLease } from './transport-lease.js';

export interface ClientTransport extends BlobConnection, GrpcCalls {}

/** `urls` are in order of preference: if one does not answer, the next is asked. */
export function openNodeTransport(
  urls: string | readonly string[],
  options: ConnectOptions = {},
  clock: Clock = systemClock,
  random: Random = systemRandom,
): ClientTransport {
  const servers = [urls].flat().map((url) => new Server(checkedAddressOf(url), clock, options));
  const { retryCount = limits.clientRetriesCount, retryIntervalMilliseconds = limits.clientRetryMilliseconds } =
    options;
  const attempts = new Attempts(servers, { retryCount, retryIntervalMilliseconds }, clock, random);
  const mayRepeat = (method: string, failure: CairnError) =>
    failedToConnect(failure) || isForOthers(failure) || (isRepeatable(method) && isBrokenConnection(failure));
  const openAt = async (server: Server, call: StreamedCall) => {
    const wasClosed = attempts.pending.begin();
    return leavingWhenBroken(await server.open(call), () => attempts.leave(server), wasClosed);
  };
  const open: GrpcCalls['open'] = (call) =>
    attempts.call((server) => openAt(server, call), {
      mayRepeat: (failure) =>
        (call.envelopes instanceof Uint8Array || call.envelopes.canRepeat) && mayRepeat(call.method, failure),
      signal: call.signal,
    });
  return {
    call: (method, envelope, signal, check) => {
      const attempt = async ({ calls }: Server) => {
        const message = await calls.call(method, envelope, signal);
        check?.(message);
        return message;
      };
      return attempts.call(attempt, { mayRepeat: (failure) => mayRepeat(method, failure), signal });
    },
    ...transfersOver(open),
    concurrency: () => attempts.call(({ lease }) => lease.concurrency(), { mayRepeat: isBrokenConnection }),
    close() {
      attempts.pending.close();
      for (const { calls, transfers } of servers) {
        calls.close();
        transfers.close();
      }
    },
  };
}

/** What moves blobs, each with one of these calls. */
export function transfersOver(
  open: GrpcCalls['open'],
): Pick<ClientTransport, 'open' | 'upload' | 'read' | 'readSlice'> {
  return {
    open,
    upload: (digest, source, options) => upload(open, digest, source, options),
    read: (digest, range, signal) => readRange(open, digest, range, signal),
    readSlice: (digest, range, signal) => readSlice(open, digest, range, signal),
  };
}

class Server {
  readonly calls: GrpcConnection;
  readonly transfers: GrpcConnection;
  readonly lease: TransportLease;

  constructor(address: Address, clock: Clock, options: ConnectOptions) {
    const known: KnownProtocol = { protocol: 'grpc' };
    this.calls = new GrpcConnection(address, clock, options, known);
    this.transfers = new GrpcConnection(address, clock, options, known);
    this.lease = new TransportLease(this.calls.call, clock);
  }

  open(call: StreamedCall): Promise<Answer> {
    const wantsToken = call.method.startsWith('/zako.v1.transport.Transport/');
    return this.transfers.open(call, wantsToken ? (session) => this.lease.headersFor(session) : undefined);
  }
}

/** The same answer. `leave` is called when it breaks off, so that who goes on with it does so at another server. */
function leavingWhenBroken(answer: Answer, leave: () => void, wasClosed: () => boolean): Answer {
  const watched = async <T>(message: Promise<T>): Promise<T> => {
    try {
      return await message;
    } catch (error) {
      // Callers resume after a broken connection, and must not take this for one.
      if (wasClosed()) throw closedError(error);
      if (error instanceof CairnError && (isBrokenConnection(error) || isForOthers(error))) leave();
      throw error;
    }
  };
  return {
    next: () => watched(answer.next()),
    only: () => watched(answer.only()),
    giveUp: () => answer.giveUp(),
  };
}

/** A name without a port is more likely to be another argument in the wrong place. */
function checkedAddressOf(text: string): Address {
  if (/:\/\/|:\d+$/.test(text)) return addressOf(text);
  throw new CairnError('invalid_argument', `${JSON.stringify(text)} is no server address: expected http://HOST:PORT`);
}
