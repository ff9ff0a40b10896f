import { expect, it } from 'vitest';
import { readTraceSettings, type Variables } from '../../../src/lib/trace/trace-settings.js';

const endpoint = { OTEL_EXPORTER_OTLP_ENDPOINT: 'http://collector:4318' };
const read = (variables: Variables, warn: (message: string) => void = expect.fail) =>
  readTraceSettings({ ...endpoint, ...variables }, warn);

it('enables tracing only if an endpoint is set and tracing is not disabled', () => {
  expect(readTraceSettings({ OTEL_SERVICE_NAME: 'blobs' }, expect.fail)).toBeUndefined();
  expect(read({ OTEL_EXPORTER_OTLP_ENDPOINT: '' })).toBeUndefined();
  expect(read({ OTEL_SDK_DISABLED: 'true' })).toBeUndefined();
  expect(read({ OTEL_TRACES_EXPORTER: 'none' })).toBeUndefined();
  expect(read({ OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: '' })?.url.href).toBe('http://collector:4318/v1/traces');
});

it('uses a trace endpoint as it is, and appends a path to a general one', () => {
  expect(read({ OTEL_EXPORTER_OTLP_ENDPOINT: 'https://host/otlp/' })?.url.href).toBe('https://host/otlp/v1/traces');
  expect(read({ OTEL_EXPORTER_OTLP_TRACES_ENDPOINT: 'http://other/x' })?.url.href).toBe('http://other/x');
});

it('reads the other variables, preferring the trace-specific ones', () => {
  expect(
    read({
      OTEL_EXPORTER_OTLP_HEADERS: 'key=all',
      OTEL_EXPORTER_OTLP_TRACES_HEADERS: 'key=a%20secret, more = ==',
      OTEL_EXPORTER_OTLP_COMPRESSION: 'gzip',
      OTEL_EXPORTER_OTLP_TIMEOUT: '2000',
      OTEL_RESOURCE_ATTRIBUTES: 'service.name=hidden,zone=a',
      OTEL_SERVICE_NAME: 'blobs',
      OTEL_TRACES_SAMPLER: 'traceidratio',
      OTEL_TRACES_SAMPLER_ARG: '0.25',
    }),
  ).toMatchObject({
    headers: { key: 'a secret', more: '==' },
    isCompressed: true,
    timeoutMilliseconds: 2000,
    delayMilliseconds: 5000,
    source: { 'service.name': 'blobs', zone: 'a' },
    sampling: { followsCaller: false, share: 0.25 },
  });
  expect(read({})).toMatchObject({ source: { 'service.name': 'cairn' }, sampling: { followsCaller: true, share: 1 } });
});

it.each([
  { OTEL_EXPORTER_OTLP_ENDPOINT: 'collector:4318' },
  { OTEL_EXPORTER_OTLP_ENDPOINT: 'http://user:secret@collector' },
  { OTEL_EXPORTER_OTLP_PROTOCOL: 'grpc' },
  { OTEL_EXPORTER_OTLP_HEADERS: 'secret' },
  { OTEL_EXPORTER_OTLP_HEADERS: 'key=%' },
])('refuses %o, and names the variable', (variables) => {
  const names = Object.keys(variables);
  const refusal = expect.objectContaining({
    code: 'invalid_argument',
    message: expect.stringContaining(`${names.at(-1)} `),
  });
  expect(() => read(variables)).toThrow(refusal);
  expect(() => read(variables)).not.toThrow('secret');
});

it('reads choices in any case', () => {
  expect(read({ OTEL_TRACES_EXPORTER: 'NONE' })).toBeUndefined();
  expect(read({ OTEL_TRACES_SAMPLER: 'ALWAYS_ON', OTEL_EXPORTER_OTLP_COMPRESSION: 'GZip' })).toMatchObject({
    sampling: { followsCaller: false, share: 1 },
    isCompressed: true,
  });
});

it.each([
  { OTEL_EXPORTER_OTLP_TIMEOUT: '10s' },
  { OTEL_BSP_SCHEDULE_DELAY: '-1' },
  { OTEL_EXPORTER_OTLP_COMPRESSION: 'zip' },
  { OTEL_EXPORTER_OTLP_PROTOCOL: 'other' },
  { OTEL_TRACES_SAMPLER: 'constructor' },
  { OTEL_TRACES_SAMPLER: 'parentbased_traceidratio', OTEL_TRACES_SAMPLER_ARG: '2' },
])('ignores %o with a warning', (variables) => {
  const warnings: string[] = [];
  expect(read(variables, (message) => warnings.push(message))).toEqual(read({}));
  expect(warnings).toEqual([expect.stringContaining(`${Object.keys(variables).at(-1)} `)]);
});
