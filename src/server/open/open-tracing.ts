// Opens what tells a collector of OpenTelemetry about calls, where its variables name one. Elsewhere nothing of it is loaded.

import type { IncomingHttpHeaders } from 'node:http';
import type { RequestListeners } from '../../api/common/request-listener.js';
import { isForNodes } from '../../api/listener/dispatcher.js';
import type { Clock } from '../../base/clock.js';
import type { Random } from '../../base/random.js';
import type { CallTracer } from '../../lib/trace/call-tracer.js';
import type { TraceSettings } from '../../lib/trace/trace-settings.js';
import type { ServerConfig } from '../config/config.js';
import type { createLogger } from '../config/logger.js';
import { version } from '../version.js';

export interface TracingDeps {
  readonly config: Pick<ServerConfig, 'openTelemetry' | 'nodeId'>;
  readonly logger: Pick<ReturnType<typeof createLogger>, 'info' | 'warn'>;
  readonly clock: Clock;
  readonly random: Random;
}

export interface Tracing {
  readonly tracer: CallTracer;
  /** Sends the last spans. */
  close(): Promise<void>;
}

/** Undefined where no traces are wanted. The variables are those of a whole machine, so a server starts whatever they say. */
export async function openTracing({ config, logger, clock, random }: TracingDeps): Promise<Tracing | undefined> {
  if (!Object.keys(config.openTelemetry).some((name) => name.endsWith('_ENDPOINT'))) return undefined;
  const { readTraceSettings } = await import('../../lib/trace/trace-settings.js');
  let settings: TraceSettings | undefined;
  try {
    settings = readTraceSettings(config.openTelemetry);
  } catch (err) {
    logger.warn({ err }, 'calls are not traced');
  }
  if (settings === undefined) return undefined;
  const [{ CallTracer }, { SpanExporter }] = await Promise.all([
    import('../../lib/trace/call-tracer.js'),
    import('../../lib/trace/span-exporter.js'),
  ]);
  const source = { 'service.instance.id': config.nodeId, 'service.version': version, ...settings.source };
  const exporter = new SpanExporter({
    ...{ settings: { ...settings, source }, version, clock, random },
    onTrouble(err, lost) {
      if (err !== undefined) logger.warn({ err }, 'traces cannot be sent at present');
      else logger.info({ lost }, 'traces are sent again');
    },
  });
  const tracer = new CallTracer({ clock, random, sampling: settings.sampling, record: exporter.add });
  return { tracer, close: () => exporter.close() };
}

/** The same listeners, which have each call followed. */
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

/** What nodes and monitors ask all the time, and nobody wants to read about. */
function isRoutine(headers: IncomingHttpHeaders, path: string | undefined): boolean {
  if (headers.traceparent !== undefined) return false;
  return isForNodes(headers, path) || /^\/(healthz|livez|metrics|grpc\.health\.v1\.Health\/)/.test(path ?? '');
}
