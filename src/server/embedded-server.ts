// `cairn/server`: a whole server in the caller's process, for tests and tools. Every export is public API, so the options
// are few, and independent of `ServerConfig`.

import './refuse-bundle.js';
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { Type } from '@sinclair/typebox';
import { Value } from '@sinclair/typebox/value';
import { CairnError } from '../base/errors.js';
import { gcLimits } from '../base/limits/gc.js';
import { defaultKeepSeconds, type ServerConfig, serverConfig } from './config/config.js';
import { parseGateways, parseOrigin } from './config/parse-settings.js';
import { type RunningServer, startServer as startConfiguredServer } from './server.js';

export interface ServerOptions {
  /** The data directory, which outlives the server. Default: a temporary directory, which `close` deletes. */
  readonly data?: string | undefined;
  /** The port on 127.0.0.1. Default: a free one. */
  readonly port?: number | undefined;
  /** Also serves S3, on this port of 127.0.0.1, or with 0 on a free one. */
  readonly s3Port?: number | undefined;
  /** Lets S3 clients write, like `cairn serve --s3-writes`. */
  readonly s3Writes?: boolean | undefined;
  /** Runs a build cache of this size, like `cairn serve --cache`. */
  readonly cacheBytes?: number | undefined;
  /** Lets that cache evict the blobs that `data` has stored for good, like `cairn serve --evict-existing`. */
  readonly evictExisting?: boolean | undefined;
  /** The origins whose pages may call the server; `*` allows all. */
  readonly corsOrigins?: readonly string[] | undefined;
  /** The server logs to standard error. Default: `warn`. */
  readonly logLevel?: 'silent' | 'error' | 'warn' | 'info' | 'debug' | undefined;
}

export interface Server {
  /** Such as `http://127.0.0.1:40123`. It serves all protocols but S3. */
  readonly url: string;
  /** The endpoint for S3 clients. Undefined without `s3Port`. */
  readonly s3Url?: string | undefined;
  /** Gives requests in flight a second to finish, and closes the store. Idempotent. */
  close(): Promise<void>;
}

const optionsSchema = Type.Partial(
  Type.Object({
    data: Type.String({ minLength: 1 }),
    port: Type.Integer({ minimum: 0, maximum: 65_535 }),
    s3Port: Type.Integer({ minimum: 0, maximum: 65_535 }),
    s3Writes: Type.Boolean(),
    cacheBytes: Type.Integer({ minimum: gcLimits.plausibleCacheBytesMin }),
    evictExisting: Type.Boolean(),
    corsOrigins: Type.Array(Type.String()),
    logLevel: Type.String({ pattern: '^(silent|error|warn|info|debug)$' }),
  }),
  { additionalProperties: false },
);

/**
 * Resolves when the server accepts requests. Throws a `CairnError` for an invalid or unknown option, and if the port or
 * the data directory is in use. Throws `unimplemented` on Deno.
 */
export async function startServer(options: ServerOptions = {}): Promise<Server> {
  // The add-on that locks the data directory calls a function of libuv that Deno lacks, which would end the process.
  if ('deno' in process.versions) {
    throw new CairnError(
      'unimplemented',
      'the server does not run on Deno: start `cairn serve` with Node, and connect to it',
    );
  }
  const config = configOf(options);
  const isTemporary = options.data === undefined;
  const data = resolve(options.data ?? (await mkdtemp(join(tmpdir(), 'cairn-'))));
  const removeTemporary = async () => {
    if (isTemporary) await rm(data, { recursive: true, force: true });
  };
  try {
    let server: RunningServer | undefined = await startConfiguredServer({ ...config, data });
    let closing: Promise<void> | undefined;
    const close = () => {
      closing ??= server!.close().finally(removeTemporary);
      // A test runner may keep the result for its whole run, which must not keep the store in memory.
      server = undefined;
      return closing;
    };
    const [main, s3] = server.listeners;
    return { url: main!.url, close, ...(s3 && { s3Url: s3.url }) };
  } catch (error) {
    await removeTemporary();
    throw error;
  }
}

function configOf(options: ServerOptions): ServerConfig {
  const error = Value.Errors(optionsSchema, options).First();
  if (error !== undefined) {
    const name = `options${error.path.replaceAll('/', '.')}`;
    throw new CairnError('invalid_argument', `${name}: ${error.message.toLowerCase()}`);
  }
  const { port = 0, s3Port, s3Writes = false, cacheBytes, corsOrigins = [], logLevel = 'warn' } = options;
  return serverConfig({
    listen: [
      { protocol: 'all', host: '127.0.0.1', port },
      ...(s3Port === undefined ? [] : [{ protocol: 's3', host: '127.0.0.1', port: s3Port } as const]),
    ],
    s3Writes,
    corsOrigins: corsOrigins.map(parseOrigin),
    logLevel,
    // Test runners allow a hook only a few seconds, and a failed test may leave a request open.
    drainMilliseconds: 1000,
    ...(cacheBytes !== undefined && {
      cache: {
        bytesMax: cacheBytes,
        keepSeconds: defaultKeepSeconds,
        whenFull: 'evict',
        evictsExisting: options.evictExisting,
      },
      gateways: parseGateways('all'),
    }),
  });
}
