// A server that two teams share, and raw requests to it as any caller.

import { once } from 'node:events';
import { request } from 'node:http';
import { type DescService, type Message, toBinary } from '@bufbuild/protobuf';
import { ConnectError, createClient, type Interceptor } from '@connectrpc/connect';
import { createGrpcTransport, type GrpcTransportOptions, Http2SessionManager } from '@connectrpc/connect-node';
import { s3KeysOf } from '../../../src/api/auth/s3-keys.js';
import { gatewayNames } from '../../../src/api/gateway/gateway-deps.js';
import { connect } from '../../../src/client/connect.js';
import type { GrantInfo, RoleName } from '../../../src/client/services/account-client.js';
import type { ServerConfig } from '../../../src/server/config/config.js';
import { withOfflineAccounts } from '../../../src/server/offline/offline-accounts.js';
import { S3Client, type S3Request, type S3Response } from '../protocols/s3-client.js';
import { S3Writer } from '../protocols/s3-writer.js';
import { withWebSocket } from '../protocols/web-socket-call.js';
import type { DrivenServer } from '../servers/driven-server.js';
import { serve } from '../servers/served.js';

type SessionManager = NonNullable<GrpcTransportOptions['sessionManager']>;
type Step = (...args: unknown[]) => unknown;

export const everything = ['read', 'write', 'delete'];

export interface RawResponse {
  readonly status: number;
  readonly headers: Readonly<Record<string, string | string[] | undefined>>;
  readonly text: string;
}

/** Changes the requests of a caller, and sees all parts of its responses. */
export interface Probe {
  /** For HTTP requests. */
  readonly headers?: Record<string, string>;
  /** For the unary RPCs that have these fields. */
  readonly fields?: object;
  onResponse(part: Buffer): void;
}

function probing({ fields, onResponse }: Probe): Interceptor {
  const onHeaders = (...all: Headers[]) => onResponse(Buffer.from(all.flatMap((each) => [...each]).join()));
  const onError = (error: unknown): never => {
    const { message, metadata } = ConnectError.from(error);
    onResponse(Buffer.from(message));
    onHeaders(metadata);
    throw error;
  };
  return (next) => async (call) => {
    if (!call.stream) Object.assign(call.message, fields);
    const response = await next(call).catch(onError);
    const onMessage = (message: Message) => onResponse(Buffer.from(toBinary(call.method.output, message)));
    async function* observed(messages: AsyncIterable<Message>) {
      try {
        for await (const message of messages) {
          onMessage(message);
          yield message;
        }
      } catch (error) {
        onError(error);
      } finally {
        onHeaders(response.header, response.trailer);
      }
    }
    if (response.stream) return { ...response, message: observed(response.message) };
    onMessage(response.message);
    onHeaders(response.header, response.trailer);
    return response;
  };
}

/** Sends the body of each call only when the server has asked for it, and `before` has resolved. */
function holding(sessions: Http2SessionManager, before: () => Promise<void>): SessionManager {
  return {
    authority: sessions.authority,
    notifyResponseByteRead: (stream) => sessions.notifyResponseByteRead(stream),
    async request(method, path, headers, options) {
      const stream = await sessions.request(method, path, { ...headers, expect: '100-continue' }, options);
      const [write, end] = [stream.write.bind(stream), stream.end.bind(stream)] as Step[];
      const ready = once(stream, 'continue').then(before);
      const later =
        (step: Step) =>
        (...args: unknown[]) =>
          void ready.then(
            () => step(...args),
            () => {},
          );
      return Object.assign(stream, { write: later(write!), end: later(end!) });
    },
  };
}

/** One caller. Without a token, it presents no credentials. */
export class TeamCaller {
  readonly client: ReturnType<typeof connect>;
  readonly s3Writer = new S3Writer({ send: (target, request) => this.s3(target, request) });
  probe: Probe | undefined;
  /** Set for the callers of `Teams`. */
  s3Url: string | undefined;
  /** Runs when the server has admitted a request, whose body waits for it. */
  beforeBody: (() => Promise<void>) | undefined;
  readonly #sessions: Http2SessionManager;

  constructor(
    readonly url: string,
    readonly token: string | undefined,
    private readonly usesWebSocket = false,
  ) {
    this.client = connect(url, { token, retryCount: 0 });
    this.#sessions = new Http2SessionManager(url);
  }

  /** `line` is a method and a path, which is sent as it is. An object is sent as JSON. */
  http(line: string, body?: string | object, headers: Record<string, string> = {}): Promise<RawResponse> {
    const [method, path] = line.split(' ');
    const isJson = typeof body === 'object' && !(body instanceof Uint8Array);
    const sent = Buffer.from((isJson ? JSON.stringify(body) : (body as string | undefined)) ?? '');
    const beforeBody = sent.length > 0 ? this.beforeBody : undefined;
    const all = {
      ...(this.token && { authorization: `Bearer ${this.token}` }),
      ...(isJson && { 'content-type': 'application/json' }),
      ...(body !== undefined && { 'content-length': `${sent.length}` }),
      ...headers,
      ...this.probe?.headers,
      ...(beforeBody && { expect: '100-continue' }),
    };
    return new Promise((resolve, reject) => {
      const sending = request(this.url, { method, path, headers: all }, (response) => {
        const read = (pieces: Buffer[]) => {
          this.probe?.onResponse(Buffer.concat([Buffer.from(response.rawHeaders.join()), ...pieces]));
          resolve({ status: response.statusCode!, headers: response.headers, text: `${Buffer.concat(pieces)}` });
        };
        response.toArray().then(read, reject);
      });
      sending.on('error', reject);
      if (beforeBody === undefined) sending.end(sent);
      else sending.once('continue', () => beforeBody().then(() => sending.end(sent), reject));
    });
  }

  async status(...args: Parameters<TeamCaller['http']>): Promise<number> {
    return (await this.http(...args)).status;
  }

  /** The body of a successful GET, or else its status. */
  async get(path: string): Promise<string | number> {
    const { status, text } = await this.http(`GET ${path}`);
    return status < 300 ? text : status;
  }

  /** Sends a signed request to the S3 listener. */
  async s3(target: string, { headers, ...request }: S3Request = {}): Promise<S3Response> {
    const client = new S3Client(this.s3Url!, this.token === undefined ? undefined : s3KeysOf(this.token));
    const sent = { headers: { ...headers, ...this.probe?.headers }, beforeBody: this.beforeBody, ...request };
    const response = await client.send(target, sent).finally(() => client.close());
    this.probe?.onResponse(Buffer.concat([Buffer.from(JSON.stringify(response.headers)), response.bytes]));
    return response;
  }

  rpc<Service extends DescService>(service: Service) {
    const grpc = createGrpcTransport({
      baseUrl: this.url,
      sessionManager: this.beforeBody ? holding(this.#sessions, this.beforeBody) : this.#sessions,
      interceptors: [
        ...(this.probe ? [probing(this.probe)] : []),
        (next) => (call) => {
          if (this.token) call.header.set('authorization', `Bearer ${this.token}`);
          return next(call);
        },
      ],
    });
    const headers = this.token ? { authorization: `Bearer ${this.token}` } : {};
    return createClient(service, this.usesWebSocket ? withWebSocket(grpc, this.url, headers) : grpc);
  }

  close(): void {
    this.client.close();
    this.#sessions.abort();
  }
}

export interface Teams extends Pick<DrivenServer, 'runTasks'> {
  /** The address of the S3 listener. */
  readonly s3Url: string;
  readonly url: string;
  readonly root: TeamCaller;
  as(token: string | undefined, url?: string): TeamCaller;
  /** The same caller, which streams its requests over WebSocket. */
  overWebSocket(caller: TeamCaller): TeamCaller;
  /** Creates an account, and returns a caller with an unrestricted token of it. */
  add(name: string, roles: readonly RoleName[], grants?: readonly GrantInfo[]): Promise<TeamCaller>;
  /** A caller with a new token of `root` that has only these grants. */
  scoped(grants: Readonly<Record<string, readonly string[]>>, seconds?: number): Promise<TeamCaller>;
  close(): Promise<void>;
}

export async function startTeams(data: string, settings: Partial<ServerConfig> = {}): Promise<Teams> {
  const { token } = await withOfflineAccounts({ data, make: true }, async (admin) => {
    await admin.addAccount({ name: 'root', roles: ['admin'] });
    return admin.createToken({ account: 'root' });
  });
  const anywhere = { host: '127.0.0.1', port: 0 };
  const listen = [
    ...(settings.listen ?? [{ protocol: 'all', ...anywhere } as const]),
    { protocol: 's3', ...anywhere } as const,
  ];
  const { server, url } = await serve(undefined, {
    data,
    durability: 'memory',
    gateways: gatewayNames,
    ...settings,
    listen,
  });
  const s3Url = server.listeners.at(-1)!.url;
  const callers: TeamCaller[] = [];
  const as: Teams['as'] = (presented, at = url) => {
    callers.push(Object.assign(new TeamCaller(at, presented), { s3Url }));
    return callers.at(-1)!;
  };
  const root = as(token);
  const accounts = await root.client.accounts();
  return {
    url,
    s3Url,
    runTasks: server.runTasks,
    root,
    as,
    overWebSocket(caller) {
      callers.push(new TeamCaller(caller.url, caller.token, true));
      return callers.at(-1)!;
    },
    async add(name, roles, grants) {
      await accounts.addAccount({ name, roles, grants });
      return as((await accounts.createToken({ account: name })).token);
    },
    async scoped(byNamespace, seconds) {
      const grants = Object.entries(byNamespace).map(([namespace, operations]) => ({ namespace, operations }));
      return as((await accounts.createToken({ grants, seconds })).token);
    },
    async close() {
      for (const caller of callers) caller.close();
      await server.close();
    },
  };
}
