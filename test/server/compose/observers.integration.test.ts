// The spans that one server exports. `test/e2e/replicas.multi-server.test.ts` traces a call across several.

import { expect, it } from 'vitest';
import { connect } from '../../../src/client/connect.js';
import { useAuthority } from '../../support/network/certificates.js';
import { startScriptedServer } from '../../support/servers/scripted-server.js';
import { serve } from '../../support/servers/served.js';
import { TraceCollector } from '../../support/servers/trace-collector.js';
import { MemoryStore } from '../../support/stores/memory-store.js';

const authority = useAuthority();
const caller = { traceId: '0af7651916cd43dd8448eb211c80319c', spanId: 'b7ad6b7169203331' };

it('traces calls of every protocol, and the requests that they wait for', async () => {
  const collector = await TraceCollector.start();
  const { server, url } = await serve(new MemoryStore(), { openTelemetry: collector.variables, nodeId: 'one' });
  const client = connect(url);
  try {
    const headers = { traceparent: `00-${caller.traceId}-${caller.spanId}-01` };
    const form = new FormData();
    form.set('file', new Blob(['hello']), 'hello');
    await (await fetch(`${url}/api/v1/files`, { method: 'POST', headers, body: form })).text();
    await (await fetch(`${url}/healthz`)).text();
    await client.put(new TextEncoder().encode('by gRPC'));
    await (await client.metadata()).status();
    await expect.poll(() => collector.spans.map(({ name }) => name)).toContain('cairn.v1.MetaService/GetMetaStatus');
    const { spans } = collector;
    const upload = spans.find(({ parentSpanId }) => parentSpanId === caller.spanId);
    expect(upload).toMatchObject({
      traceId: caller.traceId,
      name: 'POST /api/v1/files',
      isFailure: false,
      attributes: {
        'cairn.protocol': 'http',
        'cairn.code': 'ok',
        'client.address': expect.stringContaining('127.0.0.1'),
      },
      source: { 'service.name': 'cairn', 'service.instance.id': 'one' },
    });
    const waitedFor = spans.filter(({ parentSpanId }) => parentSpanId === upload!.spanId).map(({ name }) => name);
    expect(waitedFor).toContain('metadata txn');
    const first = spans.filter(({ parentSpanId }) => parentSpanId === '').map(({ name }) => name);
    expect(first).toContain('cairn.v1.BlobService/BatchWrite');
    expect(first).not.toContain('GET /healthz');
  } finally {
    client.close();
    await server.close();
    collector.close();
  }
});

it('starts without tracing if the environment variables are invalid', async () => {
  const openTelemetry = { OTEL_EXPORTER_OTLP_ENDPOINT: 'nowhere' };
  const { server, url } = await serve(new MemoryStore(), { openTelemetry });
  expect((await fetch(`${url}/healthz`)).status).toBe(200);
  await server.close();
});

it('exports to a collector that has a private CA and requires a client certificate', async () => {
  const collector = await startScriptedServer(() => ({}), { ...authority.serverOptions, requestCert: true });
  const { cert, key } = authority.issue('cairn');
  const openTelemetry = {
    OTEL_EXPORTER_OTLP_ENDPOINT: collector.url,
    OTEL_EXPORTER_OTLP_CERTIFICATE: authority.ca,
    OTEL_EXPORTER_OTLP_CLIENT_CERTIFICATE: cert,
    OTEL_EXPORTER_OTLP_CLIENT_KEY: key,
    OTEL_BSP_SCHEDULE_DELAY: '20',
  };
  const { server, url } = await serve(new MemoryStore(), { openTelemetry });
  try {
    await (await fetch(`${url}/blobs`, { method: 'POST', body: 'a' })).text();
    await expect.poll(() => collector.requests[0]?.path).toBe('/v1/traces');
  } finally {
    await server.close();
    await collector.close();
  }
});
