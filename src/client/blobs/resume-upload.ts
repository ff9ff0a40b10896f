// Retries a large upload from the offset that the server has reached. Other servers can at best relay to that one,
// so an attempt stays with its server for as long as it makes progress.

import { CairnError, errorCode } from '../../base/errors.js';
import type { GrpcCalls } from '../grpc/grpc-connection.js';
import { needsOtherServer, type RetryPolicy } from '../transport/attempts.js';
import { isBrokenConnection } from '../transport/error-codes.js';

type Open = GrpcCalls['open'];

export interface Failover {
  readonly retryCount: number;
  /** Like `Attempts.call`. Each attempt gets an `open` that calls one server, once. */
  call<T>(attempt: (open: Open) => Promise<T>, policy: RetryPolicy): Promise<T>;
}

interface ResumableUpload<T> {
  /** Without `start`, sends everything, unless the server has an interrupted upload: then it fails with `conflict`. */
  send(open: Open, start: number | undefined): Promise<T>;
  getOffset(open: Open): Promise<number>;
  hasSourceFailed(): boolean;
  readonly signal: AbortSignal | undefined;
}

export function resumeUpload<T>(failover: Failover, upload: ResumableUpload<T>): Promise<T> {
  let isFirst = true;
  let furthest = 0;
  async function getOffset(open: Open): Promise<number> {
    const offset = await upload.getOffset(open).catch((error: unknown) => {
      if (error instanceof CairnError && (isBrokenConnection(error) || error.code === 'canceled')) throw error;
      // The upload itself reports any other problem.
      return 0;
    });
    furthest = Math.max(furthest, offset);
    return offset;
  }
  async function attempt(open: Open): Promise<T> {
    let start = isFirst ? undefined : await getOffset(open);
    isFirst = false;
    for (;;) {
      try {
        return await upload.send(open, start);
      } catch (error) {
        if (upload.hasSourceFailed()) throw error;
        const code = errorCode(error);
        if (start === undefined && code === 'conflict') start = await getOffset(open);
        // The server has lost the earlier bytes, or they were wrong.
        else if (start && ['out_of_range', 'invalid_argument', 'digest_mismatch'].includes(code)) start = 0;
        else if (code === 'unavailable' && failover.retryCount > 0) {
          const before = furthest;
          start = await getOffset(open).catch(() => 0);
          if (start <= before) throw error;
        } else throw error;
      }
    }
  }
  return failover.call(attempt, {
    mayRetry: (failure) => !upload.hasSourceFailed() && (isBrokenConnection(failure) || needsOtherServer(failure)),
    progress: () => furthest,
    signal: upload.signal,
  });
}
