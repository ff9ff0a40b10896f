// Reads trace settings from OpenTelemetry's environment variables for the SDK and the OTLP exporter. As its
// specification requires, choices are case-insensitive, and an unknown choice or a malformed number is ignored with a
// warning.

import { CairnError } from '../../base/errors.js';
import type { Sampling } from './call-tracer.js';
import type { Attributes } from './finished-span.js';

/** Batching delay and export timeout, unless environment variables override them. */
const spansDelayMilliseconds = 5000;
export const spansExportTimeoutMilliseconds = 10_000;

export type Variables = Readonly<Record<string, string | undefined>>;

export interface TraceSettings {
  readonly url: URL;
  /** Sent with each request, for collectors that need an API key. */
  readonly headers: Readonly<Record<string, string>>;
  readonly isCompressed: boolean;
  /** Timeout of one export request; 0 means none. */
  readonly timeoutMilliseconds: number;
  /** Paths of PEM files: the authorities to trust, and the client's certificate and key. */
  readonly tlsFiles: Readonly<Record<'ca' | 'cert' | 'key', string | undefined>>;
  /** How long spans are held back for batching. */
  readonly delayMilliseconds: number;
  readonly sampling: Sampling;
  /** The resource attributes, which identify this server. */
  readonly source: Attributes;
}

type Setting = readonly [name: string, value: string];
type Warn = (message: string) => void;

/** Returns undefined if tracing is off. Throws `invalid_argument` if no export could succeed with these settings. */
export function readTraceSettings(variables: Variables, warn: Warn): TraceSettings | undefined {
  /** An empty value counts as unset. */
  const setting = (name: string): Setting | undefined => (variables[name] ? [name, variables[name]] : undefined);
  const exporter = (name: string) =>
    setting(`OTEL_EXPORTER_OTLP_TRACES_${name}`) ?? setting(`OTEL_EXPORTER_OTLP_${name}`);
  const endpoint = exporter('ENDPOINT');
  const isOff =
    variables.OTEL_SDK_DISABLED?.toLowerCase() === 'true' || variables.OTEL_TRACES_EXPORTER?.toLowerCase() === 'none';
  if (endpoint === undefined || isOff) return undefined;
  const protocol = exporter('PROTOCOL');
  // An OTLP/HTTP collector accepts both encodings on the same path.
  if (readChoice(protocol, ['http/protobuf', 'http/json', 'grpc'], warn) === 'grpc') {
    throw new CairnError(
      'invalid_argument',
      `${protocol![0]} is grpc: expected http/protobuf, which collectors accept on port 4318`,
    );
  }
  const sampler = readChoice(setting('OTEL_TRACES_SAMPLER'), Object.keys(samplers), warn) ?? 'parentbased_always_on';
  const { OTEL_RESOURCE_ATTRIBUTES: attributes, OTEL_SERVICE_NAME: name } = variables;
  return {
    url: readEndpoint(...endpoint),
    headers: readPairs(...(exporter('HEADERS') ?? ['', ''])),
    isCompressed: readChoice(exporter('COMPRESSION'), ['gzip', 'none'], warn) === 'gzip',
    timeoutMilliseconds: readMilliseconds(exporter('TIMEOUT'), warn) ?? spansExportTimeoutMilliseconds,
    tlsFiles: {
      ca: exporter('CERTIFICATE')?.[1],
      cert: exporter('CLIENT_CERTIFICATE')?.[1],
      key: exporter('CLIENT_KEY')?.[1],
    },
    delayMilliseconds: readMilliseconds(setting('OTEL_BSP_SCHEDULE_DELAY'), warn) ?? spansDelayMilliseconds,
    sampling: samplers[sampler]!(() => readShare(setting('OTEL_TRACES_SAMPLER_ARG'), warn) ?? 1),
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
    // Do not quote the value, which may contain a password.
    throw new CairnError('invalid_argument', `${name} must have the form http://HOST:PORT or https://HOST:PORT`);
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

const samplers: Readonly<Record<string, (share: () => number) => Sampling>> = {
  always_on: () => ({ followsCaller: false, share: 1 }),
  always_off: () => ({ followsCaller: false, share: 0 }),
  traceidratio: (share) => ({ followsCaller: false, share: share() }),
  parentbased_always_on: () => ({ followsCaller: true, share: 1 }),
  parentbased_always_off: () => ({ followsCaller: true, share: 0 }),
  parentbased_traceidratio: (share) => ({ followsCaller: true, share: share() }),
};

function readChoice(setting: Setting | undefined, choices: readonly string[], warn: Warn): string | undefined {
  const choice = choices.find((each) => each === setting?.[1].toLowerCase());
  return choice ?? ignore(setting, `one of ${choices.join(', ')}`, warn);
}

function readMilliseconds(setting: Setting | undefined, warn: Warn): number | undefined {
  return setting && /^\d{1,9}$/.test(setting[1])
    ? Number(setting[1])
    : ignore(setting, 'a number of milliseconds', warn);
}

function readShare(setting: Setting | undefined, warn: Warn): number | undefined {
  const share = Number(setting?.[1]);
  return share >= 0 && share <= 1 ? share : ignore(setting, 'a number from 0 to 1', warn);
}

function ignore(setting: Setting | undefined, expected: string, warn: Warn): undefined {
  if (setting !== undefined)
    warn(`${setting[0]} is ${JSON.stringify(setting[1])}, and is ignored: expected ${expected}`);
}
