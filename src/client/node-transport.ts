// The client transport for Node, with failover between addresses. Each address has one connection for small calls and
// one for transfers, to avoid head-of-line blocking behind blob data.

import { type Clock, systemClock } from '../base/clock.js';
import { CairnError } from '../base/errors.js';
import { clientLimits } from '../base/limits/client.js';
import { type Random, systemRandom } from '../base/random.js';
import type { Failover } from './blobs/resume-upload.js';
import { upload } from './blobs/upload.js';
import type { DeltaClient } from './delta/delta-client.js';
import {
  type GrpcCalls,
  GrpcConnection,
  type KnownServer,
  type ResponseStream,
  type StreamedCall,
} from './grpc/grpc-connection.js';
import type { SessionOptions } from './grpc/http2-session.js';
import { readRange, readSlice } from './grpc/read-range.js';
import { closedError } from './pending-calls.js';
import { type Address, addressOf, urlOf } from './transport/address.js';
import { Attempts, isUnstarted, needsOtherServer } from './transport/attempts.js';
import type { BlobConnection, Deltas } from './transport/blob-connection.js';
import { type ConnectOptions, type Traffic, tlsOptions } from './transport/connect-options.js';
import { wasNeverSent } from './transport/connection-failure.js';
import { isBrokenConnection } from './transport/error-codes.js';
import { Link, totalTraffic } from './transport/link.js';
import { traitsOf } from './transport/methods.js';
import { withProxy } from './transport/proxy.js';
import { stallWatchOf } from './transport/stall-watch.js';
import { TransportLease } from './transport-lease.js';

export interface TransportSettings extends ConnectOptions {
  readonly addresses: readonly string[];
}

export interface ClientTransport extends BlobConnection, GrpcCalls {
  /** What the transport was opened with. Absent between the nodes of a cluster. */
  readonly settings?: TransportSettings;
  readonly deltas?: Deltas<DeltaClient> | undefined;
  /** Compresses on any link, unless that is turned off, until the returned function is called. */
  beginCompressing?(): () => void;
  traffic(): Traffic;
  /** What the open HTTP/2 connections have read, control frames included. */
  socketBytesRead?(): number;
}

/** `urls` are in order of preference. */
export function openNodeTransport(
  urls: string | readonly string[],
  options: SessionOptions = {},
  clock: Clock = systemClock,
  random: Random = systemRandom,
): ClientTransport {
  // This also refuses an unusable `ca` before the first call.
  const hasClientCertificate = tlsOptions(options).cert !== undefined;
  const addresses = [urls].flat().map((url) => withProxy({ ...checkedAddressOf(url), hasClientCertificate }));
  const servers = addresses.map((address) => new Server(address, clock, options));
  const {
    retryCount = clientLimits.clientRetriesCount,
    retryIntervalMilliseconds = clientLimits.clientRetryMilliseconds,
  } = options;
  const attempts = new Attempts(servers, { retryCount, retryIntervalMilliseconds }, clock, random);
  const mayRetry = (method: string, failure: CairnError) =>
    wasNeverSent(failure) || isUnstarted(failure) || (traitsOf(method).retry && isBrokenConnection(failure));
  const openAt = async (server: Server, call: StreamedCall) => {
    const wasClosed = attempts.pending.begin();
    return leaveOnFailure(await server.open(call), () => attempts.leave(server), wasClosed);
  };
  const open: GrpcCalls['open'] = (call) =>
    attempts.call((server) => openAt(server, call), {
      mayRetry: (failure) =>
        (call.envelopes instanceof Uint8Array || call.envelopes.canRepeat) && mayRetry(call.method, failure),
      signal: call.signal,
    });
  const failover: Failover = {
    retryCount,
    call(attempt, policy) {
      const wasClosed = attempts.pending.begin();
      // An attempt makes several calls, which must not reconnect a closed client.
      const openOn = (server: Server) => (call: StreamedCall) =>
        wasClosed() ? Promise.reject(closedError()) : server.open(call);
      return attempts.call((server) => attempt(openOn(server)), policy);
    },
  };
  let deltaClient: Promise<DeltaClient> | undefined;
  const transport: ClientTransport = {
    settings: { ...options, addresses: [urls].flat(), retryCount, retryIntervalMilliseconds },
    url: urlOf(checkedAddressOf([urls].flat()[0]!)),
    call: (method, envelope, signal, check) => {
      const attempt = async ({ calls }: Server) => {
        const message = await calls.call(method, envelope, signal);
        check?.(message);
        return message;
      };
      const watch = stallWatchOf(signal);
      const calling = attempts.call(attempt, {
        mayRetry: (failure) => mayRetry(method, failure),
        isUncounted: watch?.isOnlyLimit,
        signal,
      });
      return watch?.during(envelope, calling) ?? calling;
    },
    ...transfersOver(open, failover),
    deltas: {
      isEnabled: options.delta !== false,
      client() {
        deltaClient ??= import('./delta/delta-client.js').then(
          ({ DeltaClient }) => new DeltaClient({ ...transport, failover }),
        );
        return deltaClient;
      },
    },
    concurrency: () => attempts.call(({ lease }) => lease.concurrency(), { mayRetry: isBrokenConnection }),
    beginCompressing() {
      for (const { link } of servers) link.compressingCount++;
      return () => {
        for (const { link } of servers) link.compressingCount--;
      };
    },
    traffic: () => totalTraffic(servers.map(({ link }) => link)),
    socketBytesRead: () =>
      servers.reduce((sum, { calls, transfers }) => sum + calls.bytesRead + transfers.bytesRead, 0),
    close() {
      attempts.pending.close();
      for (const { calls, transfers } of servers) {
        calls.close();
        transfers.close();
      }
    },
  };
  return transport;
}

export function transfersOver(
  open: GrpcCalls['open'],
  failover?: Failover,
): Pick<ClientTransport, 'open' | 'upload' | 'read' | 'readSlice'> {
  return {
    open,
    upload: (digest, source, options) => upload(open, digest, source, options, failover),
    read: (digest, range, signal) => readRange(open, digest, range, signal),
    readSlice: (digest, range, signal) => readSlice(open, digest, range, signal),
  };
}

class Server {
  readonly calls: GrpcConnection;
  readonly transfers: GrpcConnection;
  readonly lease: TransportLease;
  readonly link: Link;

  constructor(address: Address, clock: Clock, options: SessionOptions) {
    this.link = new Link(options.compression);
    // A forward proxy speaks HTTP/1.1. Bun's HTTP/2 client stalls on a response that exceeds its first window.
    const needsHttp1 = address.proxy !== undefined || 'bun' in process.versions;
    const known: KnownServer = { protocol: needsHttp1 ? 'grpc-web over HTTP/1.1' : 'grpc', link: this.link };
    this.calls = new GrpcConnection(address, clock, { ...options, retiresWhenFull: false }, known);
    this.transfers = new GrpcConnection(address, clock, options, known);
    this.lease = new TransportLease(this.calls.call, clock);
  }

  open(call: StreamedCall): Promise<ResponseStream> {
    const wantsToken = call.method.startsWith('/zako.v1.transport.Transport/');
    return this.transfers.open(call, wantsToken ? (session) => this.lease.headersFor(session) : undefined);
  }
}

/** Wraps a response to call `leave` if it is interrupted, so that the caller resumes on another server. */
function leaveOnFailure(response: ResponseStream, leave: () => void, wasClosed: () => boolean): ResponseStream {
  const watched = async <T>(message: Promise<T>): Promise<T> => {
    try {
      return await message;
    } catch (error) {
      // Callers resume after a broken connection, so a closed client must not look like one.
      if (wasClosed()) throw closedError(error);
      if (error instanceof CairnError && (isBrokenConnection(error) || needsOtherServer(error))) leave();
      throw error;
    }
  };
  return {
    next: () => watched(response.next()),
    only: () => watched(response.only()),
    giveUp: () => response.giveUp(),
    isOutdated: () => response.isOutdated(),
  };
}

/** Requires a scheme or a port. A bare name is more likely a misplaced argument. */
function checkedAddressOf(text: string): Address {
  if (/:\/\/|:\d+$/.test(text)) return addressOf(text);
  throw new CairnError(
    'invalid_argument',
    `${JSON.stringify(text)} is not a server address: expected http://HOST:PORT`,
  );
}
