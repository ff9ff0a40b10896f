// Reports success to Gradle for an entry that the server will not keep. After any failed upload, Gradle neither stores
// nor reads for the rest of its build, whereas a discarded entry costs one miss. Errors in the client's own settings, such
// as its credentials, stay errors. The same holds for the probe with which sccache decides whether its whole job may write.

import type { Clock } from '../../../base/clock.js';
import { type ErrorCode, errorCode } from '../../../base/errors.js';
import type { Logger } from '../../../base/monitoring/logger.js';
import type { Exchange } from '../../http/exchange.js';
import { type HttpResponse, Refusal } from '../../http/response.js';

/** The shortest pause between two log lines about entries from Gradle that were discarded with the same error code. */
export const discardLogMilliseconds = 10_000;

export interface GradleDiscardsDeps {
  readonly clock: Pick<Clock, 'monotonic'>;
  readonly logger: Pick<Logger, 'warn'>;
  onDiscarded(code: ErrorCode): void;
}

const discardedCodes: ReadonlySet<ErrorCode> = new Set([
  'no_space',
  'too_large',
  'already_exists',
  'failed_precondition',
  'no_node',
  'too_few_replicas',
  'replication_failed',
  'unavailable',
  'storage',
]);

/** Gradle also publishes artifacts by PUT, and their loss must fail the build. Unlike cache keys, they have extensions. */
const entryPath = /^\/cache\/.*\/[^/.]+$/;
const sccacheProbePath = /^\/cache\/.*\/\.sccache_check$/;

const acknowledged: HttpResponse = { status: 200, headers: {} };

/** The returned function gives the response for a discarded entry, and undefined for any other failure. */
export function gradleDiscards({ clock, logger, onDiscarded }: GradleDiscardsDeps) {
  const quietUntil = new Map<ErrorCode, number>();
  return (exchange: Exchange, failure: unknown): HttpResponse | undefined => {
    const { method, path } = exchange;
    if (method !== 'PUT') return;
    const isEntry = exchange.header('user-agent')?.startsWith('Gradle/') && entryPath.test(path);
    if (!isEntry && !sccacheProbePath.test(path)) return;
    const error = failure instanceof Refusal ? failure.cause : failure;
    const code = errorCode(error);
    // Before the admission, `overloaded` means too many failed logins.
    if (!discardedCodes.has(code) && !(code === 'overloaded' && exchange.isAdmitted)) return;
    exchange.recordFailure(error);
    if (!isEntry) return acknowledged;
    onDiscarded(code);
    const now = clock.monotonic();
    if (now >= (quietUntil.get(code) ?? now)) {
      quietUntil.set(code, now + discardLogMilliseconds);
      logger.warn({ code, path, reason: (error as Error).message }, 'discarded a cache entry from Gradle');
    }
    return acknowledged;
  };
}
