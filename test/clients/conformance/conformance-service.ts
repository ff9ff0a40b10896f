// The service that the Connect conformance suite calls. Each request defines the response it wants, and each response
// echoes what the server received. The message types come from the suite's proto files, loaded at startup.

import { setTimeout as pause } from 'node:timers/promises';
import { create, type Message, type Registry } from '@bufbuild/protobuf';
import { type Any, anyPack } from '@bufbuild/protobuf/wkt';
import { type Code, ConnectError, type ConnectRouter, type HandlerContext } from '@connectrpc/connect';
import { parseTimeout as parseConnectTimeout } from '@connectrpc/connect/protocol-connect';
import { parseTimeout as parseGrpcTimeout } from '@connectrpc/connect/protocol-grpc';
import { protocolLimits } from '../../../src/base/limits/protocol.js';

const packageName = 'connectrpc.conformance.v1';

interface Header {
  readonly name: string;
  readonly value: readonly string[];
}

interface WantedError {
  readonly code: Code;
  readonly message?: string;
  readonly details: readonly Any[];
}

/** The fields that all response definitions share. */
interface Wanted {
  readonly responseHeaders: readonly Header[];
  readonly responseTrailers: readonly Header[];
  readonly responseDelayMs: number;
}

interface WantedResponse extends Wanted {
  readonly response:
    | { readonly case: 'responseData'; readonly value: Uint8Array }
    | { readonly case: 'error'; readonly value: WantedError }
    | { readonly case: undefined };
}

interface WantedStream extends Wanted {
  readonly responseData: readonly Uint8Array[];
  readonly error?: WantedError;
}

interface RequestInfo extends Message {
  readonly requests: readonly Any[];
}

type Request<W> = Message & { readonly responseDefinition?: W; readonly fullDuplex?: boolean };

type Implementation = Parameters<ConnectRouter['service']>[1];

export function conformanceService(registry: Registry): Implementation {
  const message = (name: string) => registry.getMessage(`${packageName}.${name}`)!;
  const requestInfo = message('ConformancePayload.RequestInfo');

  function infoOf(context: HandlerContext, requests: readonly Message[]): RequestInfo {
    const timeoutMs = timeoutOf(context);
    return create(requestInfo, {
      requestHeaders: [...context.requestHeader].map(([name, value]) => ({ name, value: [value] })),
      ...(timeoutMs !== undefined && { timeoutMs: BigInt(Math.round(timeoutMs)) }),
      requests: requests.map((request) => anyPack(registry.getMessage(request.$typeName)!, request)),
      // The handler passes a GET on as a POST with the same URL.
      ...(/[?&]message=/.test(context.url) && {
        connectGetInfo: {
          queryParams: [...new URL(context.url).searchParams].map(([name, value]) => ({ name, value: [value] })),
        },
      }),
    }) as RequestInfo;
  }

  function errorOf({ message: text, code, details }: WantedError, info: Message | undefined): ConnectError {
    const error = new ConnectError(text ?? '', code);
    for (const { typeUrl, value } of details) error.details.push({ type: typeUrl.replace(/.*\//, ''), value });
    if (info !== undefined) error.details.push({ desc: requestInfo, value: info });
    return error;
  }

  async function reply(context: HandlerContext, requests: readonly Request<WantedResponse>[]) {
    const info = infoOf(context, requests);
    const wanted = requests[0]?.responseDefinition;
    if (wanted === undefined) return { payload: { requestInfo: info } };
    setHeaders(context, wanted);
    await pause(wanted.responseDelayMs);
    const { response } = wanted;
    if (response.case === 'error') throw errorOf(response.value, info);
    return { payload: { requestInfo: info, ...(response.case !== undefined && { data: response.value }) } };
  }

  async function* stream(context: HandlerContext, requests: AsyncIterable<Request<WantedStream>>) {
    /** Requests that have not been echoed yet. */
    let seen: Request<WantedStream>[] = [];
    let wanted: WantedStream | undefined;
    let isInterleaved = false;
    let sentCount = 0;
    const next = async (data: Uint8Array) => {
      await pause(wanted!.responseDelayMs);
      const info = infoOf(context, seen);
      const echoed = sentCount++ === 0 ? info : create(requestInfo, { requests: info.requests });
      const payload = { data, ...(seen.length > 0 && { requestInfo: echoed }) };
      seen = [];
      return { payload };
    };
    for await (const request of requests) {
      const isFirst = seen.push(request) === 1 && sentCount === 0;
      if (isFirst && request.responseDefinition !== undefined) {
        wanted = request.responseDefinition;
        setHeaders(context, wanted);
        isInterleaved = request.fullDuplex === true;
      }
      if (!isInterleaved) continue;
      const data = wanted?.responseData[sentCount];
      if (data === undefined) break;
      yield await next(data);
    }
    if (wanted === undefined) return;
    for (const data of wanted.responseData.slice(sentCount)) yield await next(data);
    if (wanted.error !== undefined) throw errorOf(wanted.error, sentCount === 0 ? infoOf(context, seen) : undefined);
  }

  const unary = (request: Request<WantedResponse>, context: HandlerContext) => reply(context, [request]);
  return {
    unary,
    idempotentUnary: unary,
    async clientStream(requests: AsyncIterable<Request<WantedResponse>>, context: HandlerContext) {
      const all: Request<WantedResponse>[] = [];
      for await (const request of requests) all.push(request);
      return reply(context, all);
    },
    serverStream: (request: Request<WantedStream>, context: HandlerContext) => stream(context, only(request)),
    bidiStream: (requests: AsyncIterable<Request<WantedStream>>, context: HandlerContext) => stream(context, requests),
  } as unknown as Implementation;
}

/** The timeout as requested. The time remaining when a call starts depends on the machine. */
function timeoutOf({ protocolName, requestHeader }: HandlerContext): number | undefined {
  const timeout =
    protocolName === 'connect'
      ? parseConnectTimeout(requestHeader.get('connect-timeout-ms'), protocolLimits.callMillisecondsMax)
      : parseGrpcTimeout(requestHeader.get('grpc-timeout'), protocolLimits.callMillisecondsMax);
  return timeout.timeoutMs;
}

async function* only<T>(value: T): AsyncGenerator<T> {
  yield value;
}

function setHeaders(context: HandlerContext, { responseHeaders, responseTrailers }: Wanted): void {
  for (const { name, value } of responseHeaders) for (const each of value) context.responseHeader.append(name, each);
  for (const { name, value } of responseTrailers) for (const each of value) context.responseTrailer.append(name, each);
}
