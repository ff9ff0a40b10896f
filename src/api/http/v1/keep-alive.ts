// Keeps a slow JSON call from running into the idle timeouts of clients and proxies. If the client asks for it, the
// response begins before the work has ended, and carries white space until then. The status is then 200 in any case, and
// only the body shows a failure.

import { Type } from '@sinclair/typebox';
import { errorCode, errorReason } from '../../../base/errors.js';
import { callLimits } from '../../../base/limits/call.js';
import { publicMessage, toLumeoError } from '../../common/error-map.js';
import type { Exchange } from '../exchange.js';
import { type HttpResponse, jsonBody } from '../response.js';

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

/** `body` resolves to the success envelope. Returns undefined if it settles in time for an ordinary response. */
export async function keepAlive(
  exchange: Exchange,
  seconds: number,
  body: Promise<object>,
): Promise<HttpResponse | undefined> {
  let result: object | undefined;
  let wake = () => {};
  const ended = body
    .catch((error: unknown) => failureBody(exchange, error))
    .then((value) => {
      result = value;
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
  if (seconds > 0) await wait(1000 * seconds);
  if (result !== undefined) return undefined;
  let isSent = false;
  const next = async () => {
    if (isSent) return undefined;
    if (result === undefined && exchange.bytesOut > 0) await wait(callLimits.progressReportMilliseconds);
    isSent = result !== undefined;
    return isSent ? jsonBody(result) : Buffer.from(' ');
  };
  const headers = { 'content-type': 'application/json', 'cache-control': 'no-store', 'x-accel-buffering': 'no' };
  return { status: 200, headers, body: { next, close: () => ended } };
}

/** Without its status, an error number stands for several codes, so `data` has the code. */
function failureBody(exchange: Exchange, error: unknown): object {
  exchange.recordFailure(error);
  const failure = { code: errorCode(error), reason: errorReason(error), message: publicMessage(error) };
  return { ...toLumeoError(error, exchange.clock.now()), data: { failure } };
}
