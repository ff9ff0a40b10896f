// A local OpenTelemetry collector that records the spans it receives.

import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';
import { gunzipSync } from 'node:zlib';
import { fromBinary } from '@bufbuild/protobuf';
import { ExportRequestSchema, type KeyValue, Status_Code } from '../../../src/gen/opentelemetry/traces_pb.js';

export interface ReceivedSpan {
  readonly traceId: string;
  readonly spanId: string;
  /** Empty for the first span of a trace. */
  readonly parentSpanId: string;
  readonly name: string;
  readonly milliseconds: number;
  readonly attributes: Readonly<Record<string, string | number | undefined>>;
  readonly isFailure: boolean;
  /** The sender's resource attributes. */
  readonly source: ReceivedSpan['attributes'];
}

export class TraceCollector {
  readonly spans: ReceivedSpan[] = [];
  /** The span count of each accepted request. */
  readonly counts: number[] = [];
  /** Statuses for the next requests; 200 once the list is empty. */
  readonly statuses: number[] = [];
  /** The headers of the last request. */
  headers: NodeJS.Dict<string | string[]> = {};
  readonly #server = createServer(async (request, response) => {
    this.headers = request.headers;
    const body = await buffer(request);
    const status = request.url === '/v1/traces' ? (this.statuses.shift() ?? 200) : 404;
    if (status === 200) this.#take(request.headers['content-encoding'] === 'gzip' ? gunzipSync(body) : body);
    response.writeHead(status).end();
  });

  static async start(): Promise<TraceCollector> {
    const collector = new TraceCollector();
    await new Promise<void>((resolve) => collector.#server.listen(0, '127.0.0.1', resolve));
    return collector;
  }

  /** Environment variables that make a server export its spans here, with a short delay. */
  get variables(): Record<string, string> {
    const { port } = this.#server.address() as AddressInfo;
    return { OTEL_EXPORTER_OTLP_ENDPOINT: `http://127.0.0.1:${port}`, OTEL_BSP_SCHEDULE_DELAY: '20' };
  }

  close(): void {
    this.#server.close();
    this.#server.closeAllConnections();
  }

  #take(body: Uint8Array): void {
    for (const { resource, scopeSpans } of fromBinary(ExportRequestSchema, body).resourceSpans) {
      const spans = scopeSpans.flatMap((scope) => scope.spans);
      this.counts.push(spans.length);
      for (const { traceId, spanId, parentSpanId, name, attributes, status, ...span } of spans) {
        this.spans.push({
          traceId: hex(traceId),
          spanId: hex(spanId),
          parentSpanId: hex(parentSpanId),
          name,
          milliseconds: Number(span.endTimeUnixNano - span.startTimeUnixNano) / 1e6,
          attributes: valuesOf(attributes),
          isFailure: status?.code === Status_Code.ERROR,
          source: valuesOf(resource!.attributes),
        });
      }
    }
  }
}

const hex = (bytes: Uint8Array) => Buffer.from(bytes).toString('hex');

function valuesOf(attributes: readonly KeyValue[]): ReceivedSpan['attributes'] {
  return Object.fromEntries(
    attributes.map(({ key, value }) => {
      const { value: given } = value!.value;
      return [key, typeof given === 'bigint' ? Number(given) : given];
    }),
  );
}
