// Reads trace settings from OpenTelemetry's environment variables for the SDK and the OTLP exporter. Invalid values
// throw `invalid_argument`.

import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { Sampling } from './call-tracer.js';
import type { Attributes } from './finished-span.js';

export type Variables = Readonly<Record<string, string | undefined>>;

export interface TraceSettings {
  readonly url: URL;
  /** Sent with each request, for collectors that need an API key. */
  readonly headers: Readonly<Record<string, string>>;
  readonly isCompressed: boolean;
  /** Timeout of one export request. */
  readonly timeoutMilliseconds: number;
  /** How long spans are held back for batching. */
  readonly delayMilliseconds: number;
  readonly sampling: Sampling;
  /** The resource attributes, which identify this server. */
  readonly source: Attributes;
}

/** Returns undefined if tracing is off. */
export function readTraceSettings(variables: Variables): TraceSettings | undefined {
  /** The trace-specific variable overrides the general one. An empty value counts as unset. */
  const exporter = (name: string): [name: string, value: string] | undefined => {
    const names = [`OTEL_EXPORTER_OTLP_TRACES_${name}`, `OTEL_EXPORTER_OTLP_${name}`];
    const found = names.find((each) => variables[each]);
    return found === undefined ? undefined : [found, variables[found]!];
  };
  const endpoint = exporter('ENDPOINT');
  const isOff = variables.OTEL_SDK_DISABLED?.toLowerCase() === 'true' || variables.OTEL_TRACES_EXPORTER === 'none';
  if (endpoint === undefined || isOff) return undefined;
  const [protocolName, protocol] = exporter('PROTOCOL') ?? ['', 'http/protobuf'];
  if (protocol !== 'http/protobuf') {
    throw wrong(protocolName, protocol, 'http/protobuf, which collectors accept on port 4318');
  }
  const [compressionName, compression] = exporter('COMPRESSION') ?? ['', 'none'];
  if (!['gzip', 'none'].includes(compression)) throw wrong(compressionName, compression, 'gzip or none');
  const { OTEL_RESOURCE_ATTRIBUTES: attributes, OTEL_SERVICE_NAME: name } = variables;
  return {
    url: readEndpoint(...endpoint),
    headers: readPairs(...(exporter('HEADERS') ?? ['', ''])),
    isCompressed: compression === 'gzip',
    timeoutMilliseconds: readMilliseconds(...(exporter('TIMEOUT') ?? ['', `${limits.spansExportTimeoutMilliseconds}`])),
    delayMilliseconds: readMilliseconds(
      'OTEL_BSP_SCHEDULE_DELAY',
      variables.OTEL_BSP_SCHEDULE_DELAY || `${limits.spansDelayMilliseconds}`,
    ),
    sampling: readSampling(variables),
    source: {
      'service.name': 'cairn',
      ...readPairs('OTEL_RESOURCE_ATTRIBUTES', attributes ?? ''),
      ...(name && { 'service.name': name }),
    },
  };
}

function readEndpoint(name: string, text: string): URL {
  const url = URL.canParse(text) ? new URL(text) : undefined;
  if (url === undefined || !/^https?:$/.test(url.protocol) || url.username + url.password !== '') {
    throw wrong(name, text, 'http://HOST:PORT or https://HOST:PORT');
  }
  // A trace-specific endpoint is used as it is.
  if (name === 'OTEL_EXPORTER_OTLP_ENDPOINT') url.pathname = `${url.pathname.replace(/\/$/, '')}/v1/traces`;
  return url;
}

/** Reads `name=value,name=value`, whose values may be percent-encoded. */
function readPairs(name: string, text: string): Record<string, string> {
  const pairs = text.split(',').filter((pair) => pair.trim() !== '');
  return Object.fromEntries(
    pairs.map((pair) => {
      const [, key, value] = /^\s*([^=\s]+)\s*=(.*)$/.exec(pair) ?? [];
      try {
        if (key !== undefined) return [key, decodeURIComponent(value!.trim())];
      } catch {}
      // Do not quote the value, which may be a secret.
      throw new CairnError('invalid_argument', `${name} must have the form name=value,name=value`);
    }),
  );
}

function readMilliseconds(name: string, text: string): number {
  if (/^\d{1,9}$/.test(text)) return Number(text);
  throw wrong(name, text, 'a number of milliseconds');
}

const samplers: Readonly<Record<string, (share: () => number) => Sampling>> = {
  always_on: () => ({ followsCaller: false, share: 1 }),
  always_off: () => ({ followsCaller: false, share: 0 }),
  traceidratio: (share) => ({ followsCaller: false, share: share() }),
  parentbased_always_on: () => ({ followsCaller: true, share: 1 }),
  parentbased_always_off: () => ({ followsCaller: true, share: 0 }),
  parentbased_traceidratio: (share) => ({ followsCaller: true, share: share() }),
};

function readSampling({ OTEL_TRACES_SAMPLER: name, OTEL_TRACES_SAMPLER_ARG: share }: Variables): Sampling {
  const sampler = Object.hasOwn(samplers, name || 'parentbased_always_on') && samplers[name || 'parentbased_always_on'];
  if (!sampler) throw wrong('OTEL_TRACES_SAMPLER', name!, `one of ${Object.keys(samplers).join(', ')}`);
  return sampler(() => {
    const part = Number(share || 1);
    if (part >= 0 && part <= 1) return part;
    throw wrong('OTEL_TRACES_SAMPLER_ARG', share!, 'a number from 0 to 1');
  });
}

function wrong(name: string, value: string, expected: string): CairnError {
  return new CairnError('invalid_argument', `${name} is ${JSON.stringify(value)}: expected ${expected}`);
}
