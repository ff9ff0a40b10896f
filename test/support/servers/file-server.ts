// A real server with its own data directory, for file API tests. `call` validates responses against its OpenAPI
// document.

import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect } from 'vitest';
import { type ServerConfig, serverConfig } from '../../../src/server/config/config.js';
import { type RunningServer, startServer } from '../../../src/server/server.js';
import { ask, type HttpVersion, type TestRequest, type TestResponse } from '../protocols/http-client.js';
import { type CheckResponse, responseChecker } from './openapi.js';
import { serverDefaults } from './server-defaults.js';

export interface JsonBody {
  readonly code: number;
  readonly message: string;
  readonly error?: string;
  readonly data?: JsonObject;
  readonly details?: JsonObject;
}

/** JSON whose shape the tests do not declare. */
export type JsonObject = { readonly [name: string]: JsonObject } & { readonly [index: number]: JsonObject };

export interface CallOptions extends Omit<TestRequest, 'method'> {
  /** Sent as JSON. */
  readonly json?: unknown;
  readonly version?: HttpVersion;
}

export class FileServer {
  readonly #directory: string;
  readonly #settings: Partial<ServerConfig>;
  #server: RunningServer | undefined;
  #check: CheckResponse | undefined;

  private constructor(directory: string, settings: Partial<ServerConfig>) {
    this.#directory = directory;
    this.#settings = settings;
  }

  static async start(settings: Partial<ServerConfig> = {}): Promise<FileServer> {
    const server = new FileServer(await mkdtemp(join(tmpdir(), 'cairn-files-')), settings);
    await server.restart();
    return server;
  }

  get url(): string {
    return this.#server!.listeners[0]!.url;
  }

  get port(): number {
    return Number(new URL(this.url).port);
  }

  async restart(settings: Partial<ServerConfig> = {}): Promise<void> {
    await this.#server?.close();
    this.#server = await startServer(
      serverConfig({
        ...serverDefaults,
        listen: [{ protocol: 'all', host: '127.0.0.1', port: 0 }],
        data: join(this.#directory, 'data'),
        durability: 'memory',
        logLevel: 'silent',
        drainMilliseconds: 0,
        ...this.#settings,
        ...settings,
      }),
    );
    const { body } = await ask('h1', `${this.url}/api/v1/openapi.json`);
    this.#check = responseChecker(body.toString());
  }

  async close(): Promise<void> {
    await this.#server?.close();
    await rm(this.#directory, { recursive: true, force: true });
  }

  /** Sends a request and returns the raw response. */
  ask(method: string, path: string, { json, version = 'h1', ...asked }: CallOptions = {}): Promise<TestResponse> {
    const headers = { ...(json !== undefined && { 'content-type': 'application/json' }), ...asked.headers };
    const body = json === undefined ? asked.body : Buffer.from(JSON.stringify(json));
    return ask(version, this.url + path, { method, headers, body });
  }

  /** Sends a request and returns its JSON response, which must match the OpenAPI schema. */
  async call(method: string, path: string, options: CallOptions = {}): Promise<{ status: number } & JsonBody> {
    const { status, body } = await this.ask(method, path, options);
    const parsed = JSON.parse(body.toString()) as JsonBody;
    expect(this.#check!(method, path, status, parsed), `${method} ${path}: ${body}`).toBe('');
    return { status, ...parsed };
  }
}
