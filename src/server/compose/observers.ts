// Sets up what observes calls, in any thread: metrics, logs, the audit log and OpenTelemetry tracing. The tracing code is
// loaded only if the environment names a collector.

import { appendFile } from 'node:fs/promises';
import type { IncomingHttpHeaders } from 'node:http';
import { dirname } from 'node:path';
import { createSecureContext, type SecureContext } from 'node:tls';
import { auditObserver, type RecordAudit } from '../../api/audit/audit-entry.js';
import { AuditLog } from '../../api/audit/audit-log.js';
import { callLogger, observeAll, slowCallLogger } from '../../api/common/call-log.js';
import type { RequestListeners } from '../../api/common/request-listener.js';
import { isForNodes } from '../../api/listener/dispatcher.js';
import type { Metrics } from '../../api/metrics/metrics.js';
import type { Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { foreignOwnerOf, inheritOwner } from '../../base/node/inherit-owner.js';
import type { Random } from '../../base/random.js';
import type { CallTracer } from '../../lib/trace/call-tracer.js';
import type { TraceSettings } from '../../lib/trace/trace-settings.js';
import type { ServerConfig } from '../config/config.js';
import { loadAuthorities } from '../config/load-certificates.js';
import type { createLogger } from '../config/logger.js';
import { readPem } from '../config/read-pem.js';
import type { Runtime } from '../config/runtime.js';
import { version } from '../version.js';

export interface CallObserversDeps extends Pick<Runtime, 'logger'> {
  readonly config: Pick<ServerConfig, 'slowCallMilliseconds'>;
  readonly metrics: Pick<Metrics, 'observeCall'>;
  readonly tracer: CallTracer | undefined;
  readonly clock: Runtime['clock'];
  readonly audit: RecordAudit | undefined;
}

export function callObservers(
  { config, clock, logger, metrics, tracer, audit }: CallObserversDeps,
  nextId: () => string,
) {
  return {
    nextCallId: tracer?.callIds(nextId) ?? nextId,
    onCall: observeAll([
      metrics.observeCall,
      callLogger(logger),
      slowCallLogger(logger, config.slowCallMilliseconds),
      ...(tracer === undefined ? [] : [tracer.callFinished]),
      ...(audit === undefined ? [] : [auditObserver(audit, clock)]),
    ]),
  };
}

export interface TracingDeps {
  readonly config: Pick<ServerConfig, 'openTelemetry' | 'nodeId'>;
  readonly logger: Pick<ReturnType<typeof createLogger>, 'info' | 'warn'>;
  readonly clock: Clock;
  readonly random: Random;
}

export interface Tracing {
  readonly tracer: CallTracer;
  /** Flushes the remaining spans. */
  close(): Promise<void>;
}

/** Returns undefined if tracing is off. The variables may be set machine-wide, so invalid ones only log a warning. */
export async function openTracing({ config, logger, clock, random }: TracingDeps): Promise<Tracing | undefined> {
  if (!Object.keys(config.openTelemetry).some((name) => name.endsWith('_ENDPOINT'))) return undefined;
  const { readTraceSettings } = await import('../../lib/trace/trace-settings.js');
  let settings: TraceSettings | undefined;
  let secureContext: SecureContext | undefined;
  try {
    settings = readTraceSettings(config.openTelemetry, (message) => logger.warn(message));
    if (settings?.url.protocol === 'https:') {
      const { ca, cert, key } = settings.tlsFiles;
      secureContext = createSecureContext({
        ca: ca && loadAuthorities(ca),
        cert: cert && readPem(cert),
        key: key && readPem(key),
      });
    }
  } catch (err) {
    logger.warn({ err }, 'invalid OpenTelemetry settings; tracing is off');
    return undefined;
  }
  if (settings === undefined) return undefined;
  const [{ CallTracer }, { SpanExporter }] = await Promise.all([
    import('../../lib/trace/call-tracer.js'),
    import('../../lib/trace/span-exporter.js'),
  ]);
  const source = { 'service.instance.id': config.nodeId, 'service.version': version, ...settings.source };
  const exporter = new SpanExporter({
    settings: { ...settings, source },
    secureContext,
    version,
    clock,
    random,
    onTrouble(err, lost) {
      if (err !== undefined) logger.warn({ err }, 'exporting traces failed');
      else logger.info({ lost }, 'exporting traces works again');
    },
  });
  const tracer = new CallTracer({ clock, random, sampling: settings.sampling, record: exporter.add });
  return { tracer, close: () => exporter.close() };
}

/** Wraps the request handlers so that each call is traced. */
export function tracedListeners<Listeners extends RequestListeners>(
  listeners: Listeners,
  tracer: CallTracer | undefined,
): Listeners {
  if (tracer === undefined) return listeners;
  const headersOf = (headers: IncomingHttpHeaders, path: string | undefined) =>
    isRoutine(headers, path) ? undefined : headers;
  return {
    ...listeners,
    gets: undefined,
    handler: (request, response) =>
      tracer.receive(headersOf(request.headers, request.url), () => listeners.handler(request, response)),
    streams: (stream) =>
      tracer.receive(headersOf(stream.headers, stream.headers[':path']), () => listeners.streams(stream)),
  };
}

/** Calls between nodes, probes and metrics scrapes are traced only if they carry a trace context. */
function isRoutine(headers: IncomingHttpHeaders, path: string | undefined): boolean {
  if (headers.traceparent !== undefined) return false;
  return isForNodes(headers, path) || /^\/(healthz|readyz|livez|metrics|grpc\.health\.v1\.Health\/)/.test(path ?? '');
}

/** Throws `failed_precondition` if the file cannot be written, so that a server never runs unaudited from its start. */
export async function openAuditLog(path: string, data: string, { clock, logger }: Runtime): Promise<AuditLog> {
  const append = async (text: string) => {
    await appendFile(path, text, { mode: 0o600 });
    const owner = foreignOwnerOf(dirname(path));
    if (owner !== undefined && owner.uid === foreignOwnerOf(data)?.uid) inheritOwner(path, owner);
  };
  await append('').catch((cause: Error) => {
    throw new CairnError('failed_precondition', `the audit log cannot be written: ${cause.message}`, { cause });
  });
  return new AuditLog({ append, clock, logger });
}
