// Keeps a slow call from running into the idle timeouts of clients and proxies. If the client asks for it, the
// response begins before the work has ended, and carries white space until then. The status is then 200 in any case, and
// a failure shows only in the body, or in that the response breaks off.

import { Type } from '@sinclair/typebox';
import { errorCode, errorReason } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import { publicMessage, toLumeoError } from '../../common/error-map.js';
import type { Exchange } from '../exchange.js';
import { type HttpResponse, jsonBody, type ResponseHeaders } from '../response.js';

/** The latest start of keep-alives that a client may request. */
const keepAliveAfterSecondsMax = 3600;

/** A route offers keep-alives by having this in its query. */
export const keepAliveQuery = {
  keep_alive_after: Type.Optional(
    Type.Integer({
      minimum: 0,
      maximum: keepAliveAfterSecondsMax,
      description:
        'After this many seconds, send the status 200 and then white space until the body is known, which may be an error',
    }),
  ),
};

export interface SlowBody {
  readonly afterMilliseconds: number;
  readonly everyMilliseconds: number;
  readonly headers: ResponseHeaders;
  /** What is sent before the white space. */
  readonly start: string;
  /** If it rejects, the response breaks off. */
  readonly rest: Promise<Uint8Array>;
}

/** Returns undefined if the rest has settled in time for an ordinary response. */
export async function keepAlive(exchange: Exchange, body: SlowBody): Promise<HttpResponse | undefined> {
  let isSettled = false;
  let wake = () => {};
  const ended = Promise.allSettled([body.rest]).then(() => {
    isSettled = true;
    wake();
  });
  const wait = (milliseconds: number) =>
    new Promise<void>((resolve) => {
      const cancel = exchange.clock.after(milliseconds, resolve);
      wake = () => {
        cancel();
        resolve();
      };
    });
  if (body.afterMilliseconds > 0) await wait(body.afterMilliseconds);
  if (isSettled) return undefined;
  let isSent = false;
  const next = async () => {
    if (isSent) return undefined;
    if (exchange.bytesOut === 0) return Buffer.from(body.start);
    if (!isSettled) await wait(body.everyMilliseconds);
    isSent = isSettled;
    return isSettled ? body.rest : Buffer.from(' ');
  };
  return { status: 200, headers: { 'x-accel-buffering': 'no', ...body.headers }, body: { next, close: () => ended } };
}

/** `body` resolves to the success envelope. */
export function keepJsonAlive(
  exchange: Exchange,
  seconds: number,
  body: Promise<object>,
): Promise<HttpResponse | undefined> {
  return keepAlive(exchange, {
    afterMilliseconds: 1000 * seconds,
    everyMilliseconds: callLimits.progressReportMilliseconds,
    headers: { 'content-type': 'application/json', 'cache-control': 'no-store' },
    start: ' ',
    rest: body.catch((error: unknown) => failureBody(exchange, error)).then(jsonBody),
  });
}

/** Without its status, an error number stands for several codes, so `data` has the code. */
function failureBody(exchange: Exchange, error: unknown): object {
  exchange.recordFailure(error);
  const failure = { code: errorCode(error), reason: errorReason(error), message: publicMessage(error) };
  return { ...toLumeoError(error, exchange.clock.now()), data: { failure } };
}
