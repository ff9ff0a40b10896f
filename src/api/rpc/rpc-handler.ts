// The general RPC handler, for HTTP/1.1 and HTTP/2. It admits a call, limits its messages, and passes it to Connect's router.
// It gets the calls that fast-path/fast-path.ts declines.

import type { IncomingMessage, ServerResponse } from 'node:http';
import type { Interceptor, StreamRequest, UnaryRequest } from '@connectrpc/connect';
import { Code, ConnectError, createConnectRouter, createContextValues } from '@connectrpc/connect';
import type { UniversalHandler } from '@connectrpc/connect/protocol';
import { rejectInvalidNodeRequest, universalRequestFromNodeRequest } from '@connectrpc/connect-node';
import { CairnError } from '../../base/errors.js';
import { connectionLimits } from '../../base/limits/connection.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import { BlobService } from '../../gen/cairn/v1/blob_service_pb.js';
import { DeltaService } from '../../gen/cairn/v1/delta_service_pb.js';
import { ContentAddressableStorage } from '../../gen/zako/v1/cas/cas_pb.js';
import { markAnonymous } from '../auth/anonymous-requests.js';
import { authorizationOf, challengeFor } from '../auth/challenge.js';
import { clientOf } from '../auth/connection.js';
import { nodeTokenHeader } from '../auth/node-tokens.js';
import { anonymousPrincipal, forRequest, type Principal } from '../auth/principal.js';
import { type CallWatch, revokedCallMillisecondsMax } from '../auth/revocation-watch.js';
import type { CallRecord } from '../common/call-log.js';
import { failResponse } from '../common/contain-errors.js';
import { lingerOver, refusedStatus } from '../common/linger.js';
import type { NodeRequest, NodeResponse, RequestListener } from '../common/request-listener.js';
import { HeldBytes } from '../flow/held-bytes.js';
import { auditMarkOf } from './call/audit-mark.js';
import { refusalOf } from './call/call-ending.js';
import { callRecorder } from './call/call-recorder.js';
import { callRefusal } from './call/call-refusal.js';
import { revocationStatus, watchCall } from './call/call-revocation.js';
import { type CallState, callerKey, callStateKey, codeName, principalKey } from './call/call-state.js';
import { getAsPost } from './call/connect-get.js';
import {
  acceptedCompression,
  compressedResponse,
  hasUnknownEncoding,
  listEncodings,
  responseCompression,
} from './call/message-compression.js';
import { MessageCost } from './call/message-limits.js';
import { messageLimitsOf, permissionOfMethod, refuseInMaintenance, rulesOf } from './call/method-rules.js';
import { nodeRequestKey, sessionOf } from './call/peer.js';
import { streamingProtocol, unaryConnect } from './call/protocols.js';
import { RequestBody } from './call/request-body.js';
import { normalizeHeaders } from './call/request-header.js';
import type { RpcDeps } from './call/rpc-deps.js';
import { type RpcService, rpcRoutes } from './call/rpc-service.js';
import { sendResult } from './call/send-result.js';
import { decodeText, encodeText, textResponseType } from './call/web-text.js';
import { wholeMessages } from './call/whole-messages.js';
import type { FastPath } from './fast-path/fast-path.js';

/** Disables compression by default. Services whose responses compress well set a lower threshold. */
const compressNothing = 0xffff_ffff;

export interface RpcHandlers {
  /** Undefined if the fast path is disabled. */
  readonly fastPath: FastPath | undefined;
  /** Returns undefined if no handler has the request's method. */
  handlerFor(request: NodeRequest, response: NodeResponse): RequestListener | undefined;
}

/** Serves Connect, gRPC and gRPC-Web, on the fast path where possible. */
export function rpcHandlers(deps: RpcDeps, services: readonly RpcService[], fastPath?: FastPath): RpcHandlers {
  const router = createConnectRouter({
    acceptCompression: acceptedCompression,
    compressMinBytes: compressNothing,
    maxTimeoutMs: protocolLimits.callMillisecondsMax,
    shutdownSignal: deps.shutdown,
    interceptors: [callInterceptor(deps)],
  });
  rpcRoutes(services)(router);
  const listenerOf =
    (handler: UniversalHandler): RequestListener =>
    (request, response) => {
      serve(deps, handler, request, response).catch((error) => failResponse(deps.logger, response, error));
    };
  const listeners = new Map(router.handlers.map((handler) => [handler.requestPath, listenerOf(handler)]));
  return {
    fastPath,
    handlerFor: (request, response) =>
      fastPath?.matchRequest(request, response) ?? listeners.get((request.url ?? '').split('?', 1)[0]!),
  };
}

async function serve(
  deps: RpcDeps,
  handler: UniversalHandler,
  request: NodeRequest,
  response: NodeResponse,
): Promise<void> {
  const isFromNode = request.headers[nodeTokenHeader] !== undefined;
  const held = new HeldBytes(deps.messageBudget, deps.clock, isFromNode);
  const call: CallState = {
    id: deps.nextCallId(),
    method: handler.requestPath.slice(1),
    account: '',
    code: undefined,
    held,
  };
  const connection = clientOf(deps, request);
  const record = callRecorder(deps, call, { peer: connection.peer, protocol: protocolOf(request) });
  const values = createContextValues().set(nodeRequestKey, request).set(callStateKey, call);
  if (request.headers.host === undefined || rejectInvalidNodeRequest(asHttp1(request))) {
    const host = JSON.stringify(request.headers.host ?? '');
    const invalid = new CairnError('invalid_argument', `the request's authority ${host} is not one host and port`);
    call.code = invalid.code;
    response.setHeader('connection', 'close');
    response.once('finish', () => lingerOver(request, refusedStatus, deps.clock));
    if (!sendRefusal(handler, request, response, invalid)) response.writeHead(400).end();
    record(true, 0, 0);
    return;
  }
  let received = universalRequestFromNodeRequest(asHttp1(request), asHttp1(response), undefined, values);
  // An upload whose responses only report progress. It must not be idle.
  const isUpload = handler.method === DeltaService.method.assemble;
  // Connect refuses bidirectional streams over HTTP/1.1, but the requests of these need no earlier response.
  if (isUpload || handler.method === ContentAddressableStorage.method.negotiateBlobs)
    received = { ...received, httpVersion: '2.0' };
  const source = received.body as AsyncIterable<Uint8Array>;
  const body = new RequestBody({ request, source, clock: deps.clock });
  const isGet = received.method === 'GET' && handler.allowedMethods.includes('GET');
  const pieces = isGet ? getAsPost(received, body) : body;
  if (isGet) {
    received = { ...received, method: 'POST' };
    // The response depends on the caller, and can change at any time.
    response.setHeader('cache-control', 'private, no-cache');
    response.setHeader('x-content-type-options', 'nosniff');
  }
  const { isText } = normalizeHeaders(received.header);
  const countAnonymous = () => {
    body.silentMillisecondsMax = connectionLimits.anonymousStallMillisecondsMax;
    markAnonymous(request, response);
    deps.anonymous.enterUntilClosed(connection.address, response);
  };
  let bytesOut = 0;
  /** Cancels the timeout for a client that has stopped reading. */
  let cancelWatch = () => {};
  let isClosed = false;
  const onClose = (callback: () => void) => (isClosed ? callback() : response.once('close', callback));
  onClose(() => {
    isClosed = true;
    cancelWatch();
    held.release();
    record(response.writableEnded, body.bytes, bytesOut);
  });
  response.once('finish', () => void body.drain());
  try {
    const caller = { authorization: authorizationOf(request.headers), ...connection };
    values.set(callerKey, caller);
    const admitted = deps.admit(call.method, received.header, caller, sessionOf(request));
    const principal = admitted instanceof Promise ? await admitted : admitted;
    call.account = principal.name;
    call.caller = forRequest(principal, permissionOfMethod(call.method));
    values.set(principalKey, call.caller);
    if (principal === anonymousPrincipal) countAnonymous();
    if (!received.signal.aborted)
      received = {
        ...received,
        signal: endWhenRevoked(deps, call, call.caller, { signal: received.signal, body, response }),
      };
    if (handler.method === BlobService.method.uploadPart && deps.uploads)
      onClose(deps.uploads.own.expectPart(principal.name));
    if (request.headers.expect !== undefined) response.writeContinue();
  } catch (error) {
    call.refusal = refusalOf(deps, call, error, received.signal);
    body.refuse(call.refusal);
    if (call.refusal.code !== Code.PermissionDenied) countAnonymous();
  }
  try {
    const messages = wholeMessages({
      pieces: isText ? decodeText(pieces) : pieces,
      method: handler.method,
      header: received.header,
      cost: new MessageCost(messageLimitsOf(call.method), held),
      clock: deps.clock,
      spool: deps.spool,
      onClose,
      onRead(isInsideMessage) {
        body.mayBeIdle =
          (isFromNode || (handler.method.methodKind === 'bidi_streaming' && !isUpload)) && !isInsideMessage;
      },
    });
    const headerOf = (name: string) => request.headers[name];
    const contentType = received.header.get('content-type') ?? '';
    const protocol = streamingProtocol(contentType);
    const compression = protocol && responseCompression(request.headers, protocol);
    // Connect would compress every message or none.
    if (protocol && compression) received.header.set(protocol.acceptEncodingHeader, 'identity');
    const result = await handler({ ...received, body: recordFailure(call, messages) });
    if ('http2' in response) response.hasMetadata = hasMetadata(result.header);
    if (isText) result.header?.set('content-type', textResponseType);
    if (result.status === 401) response.setHeader('www-authenticate', challengeFor(headerOf, handler.requestPath));
    if (result.status === 405) response.setHeader('allow', handler.allowedMethods.join(', '));
    if (hasUnknownEncoding(request.headers, protocol ?? unaryConnect))
      listEncodings(result.header, protocol ?? unaryConnect);
    if (protocol && compression) result.header?.set(protocol.encodingHeader, 'zstd');
    const envelopes = result.body && compression === 'all' ? compressedResponse(result.body) : result.body;
    const sent = envelopes && isText ? encodeText(envelopes) : envelopes;
    await sendResult(
      response,
      { ...result, ...(sent && { body: sent }) },
      {
        onMethodsTurn: () => cancelWatch(),
        onClientsTurn(bytes) {
          bytesOut += bytes;
          if (!isClosed)
            cancelWatch = deps.clock.after(connectionLimits.stalledBodyMillisecondsMax, () => response.destroy());
        },
      },
    );
  } catch (error) {
    if (received.signal.aborted || response.headersSent || response.destroyed) {
      // The client has disconnected, or will see a truncated response.
      response.destroy();
      return;
    }
    // Connect cannot encode its own error about a JSON message if that error quotes an unpaired surrogate.
    const invalid = new CairnError('invalid_argument', 'the message is not valid JSON for this method');
    if (error instanceof URIError && sendRefusal(handler, request, response, invalid)) {
      call.code = invalid.code;
      return;
    }
    deps.logger.error({ err: error, method: call.method, call: call.id }, 'call failed outside its handler');
    response.writeHead(500);
    response.end();
  }
}

/** Responds with an error that Connect's handler cannot send. Returns false if the request has no RPC protocol. */
function sendRefusal(
  handler: UniversalHandler,
  request: NodeRequest,
  response: NodeResponse,
  error: CairnError,
): boolean {
  const refusal = callRefusal(handler.requestPath, request.headers['content-type'], error);
  if (refusal === undefined) return false;
  response.addTrailers({ ...refusal.trailers });
  response.writeHead(refusal.status, { 'content-type': refusal.contentType });
  // Even an empty write would send the headers ahead of the trailers.
  response.end(refusal.body.length > 0 ? refusal.body : undefined);
  return true;
}

/** Fails calls that were not admitted, translates errors for the wire, and records the outcome in the call's state. */
function callInterceptor(deps: RpcDeps): Interceptor {
  return (next) => async (request) => {
    const method = `${request.service.typeName}/${request.method.name}`;
    const call: CallState = request.contextValues.get(callStateKey) ?? { id: '', method, account: '', code: undefined };
    const refuse = (error: unknown): ConnectError => refusalOf(deps, call, call.refusal ?? error, request.signal);
    async function* translating<T>(messages: AsyncIterable<T>): AsyncGenerator<T, void, undefined> {
      try {
        yield* messages;
        // A method may return quietly when its signal aborts.
        if (call.refusal !== undefined) throw call.refusal;
        call.code = 'ok';
      } catch (error) {
        throw refuse(error);
      }
    }
    if (call.refusal !== undefined) throw call.refusal;
    try {
      refuseInMaintenance(deps, method);
      const { watch } = call;
      if (!request.stream) {
        await watch?.confirm();
        // The whole request has arrived, and the method may revoke its own caller, as a change of the password does.
        watch?.stop();
      }
      const isAudited = rulesOf(method)?.audit !== undefined;
      const checked = request.stream && watch ? { ...request, message: confirmed(watch, request.message) } : request;
      const response = await next(isAudited ? marked(call, checked) : checked);
      if (response.stream) return { ...response, message: translating(response.message) };
      if (isAudited && !request.stream) call.audit = auditMarkOf(request.method, request.message, response.message);
      call.code = 'ok';
      return response;
    } catch (error) {
      throw refuse(error);
    }
  };
}

async function* confirmed<T>(watch: CallWatch, messages: AsyncIterable<T>): AsyncGenerator<T> {
  for await (const message of messages) {
    await watch.confirm();
    yield message;
  }
  await watch.confirm();
}

/** Marks the call for the audit log as soon as its request message is known. */
function marked(call: CallState, request: UnaryRequest | StreamRequest): UnaryRequest | StreamRequest {
  async function* marking(messages: StreamRequest['message']) {
    for await (const message of messages) {
      call.audit = auditMarkOf(request.method, message);
      yield message;
    }
  }
  if (request.stream) return { ...request, message: marking(request.message) };
  call.audit = auditMarkOf(request.method, request.message);
  return request;
}

/** Fails a call when its caller loses the permission. Returns the signal for the method. */
function endWhenRevoked(
  deps: RpcDeps,
  call: CallState,
  principal: Principal,
  {
    signal,
    body,
    response,
  }: { readonly signal: AbortSignal; readonly body: RequestBody; readonly response: NodeResponse },
): AbortSignal {
  if (deps.watchRevocation === undefined) return signal;
  const ended = new AbortController();
  signal.addEventListener('abort', () => ended.abort(signal.reason));
  call.watch = watchCall(deps, call.method, principal, (reason) => {
    call.refusal = revocationStatus(reason);
    body.refuse(call.refusal);
    ended.abort(call.refusal);
    response.once(
      'close',
      deps.clock.after(revokedCallMillisecondsMax, () => response.destroy()),
    );
  });
  response.once('close', call.watch!.stop);
  return ended.signal;
}

/** Records the code of errors that occur before the method runs, which the interceptor does not see. */
async function* recordFailure(call: CallState, messages: AsyncIterable<Uint8Array>): AsyncGenerator<Uint8Array> {
  try {
    yield* messages;
  } catch (error) {
    call.code ??= codeName(ConnectError.from(error).code);
    throw error;
  }
}

/** Our HTTP/2 adapters implement all that Connect uses of Node's HTTP/1.1 types. */
function asHttp1(request: NodeRequest): IncomingMessage;
function asHttp1(response: NodeResponse): ServerResponse;
function asHttp1(either: NodeRequest | NodeResponse): unknown {
  return either;
}

/** Whether the method has set response headers of its own. */
function hasMetadata(header: Headers | undefined): boolean {
  return [...(header?.keys() ?? [])].some((name) => name !== 'content-type' && !name.startsWith('grpc-'));
}

function protocolOf({ headers }: NodeRequest): CallRecord['protocol'] {
  const contentType = headers['content-type'] ?? '';
  if (contentType.startsWith('application/grpc-web')) return 'grpc-web';
  return contentType.startsWith('application/grpc') ? 'grpc' : 'connect';
}
