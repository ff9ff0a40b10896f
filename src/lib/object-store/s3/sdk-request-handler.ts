// Sends the AWS SDK's requests to STS and SSO, with the same proxy, CA bundle, timeouts and retries as those to S3.

import { buildQueryString, type HttpRequest, HttpResponse } from '@smithy/core/protocols';
import { bucketLimits } from '../../../base/limits/bucket.js';
import type { Network } from '../../../base/node/network.js';
import { openRoute } from '../../../base/node/route.js';
import { type AttemptDeps, withRetries } from './attempts.js';
import { exchange } from './exchange.js';
import { refusalError, refusalIn } from './refusal.js';

export interface SdkRequestDeps extends AttemptDeps {
  readonly network: Network;
}

/** The handler fails with a `RefusedCall` or a `FailedAttempt` unless the response is a success. */
export function sdkRequestHandler(deps: SdkRequestDeps, signal: AbortSignal) {
  return {
    async handle({ protocol, hostname, port, method, path, query, headers, body }: HttpRequest) {
      const route = openRoute(new URL(`${protocol}//${hostname}:${port ?? ''}`), deps.network);
      const search = buildQueryString(query);
      const attempt = async (idleTimeoutMilliseconds: number) => {
        const response = await exchange({
          route,
          method,
          headers,
          path: search === '' ? path : `${path}?${search}`,
          body: body ? [Buffer.from(body)] : [],
          responseBytesMax: bucketLimits.objectResponseBytesMax,
          idleTimeoutMilliseconds,
          signal,
        });
        const refusal = refusalIn(response, false);
        if (refusal !== undefined) throw refusalError(refusal, response);
        return new HttpResponse({
          statusCode: response.status,
          headers: response.headers as Record<string, string>,
          body: response.body,
        });
      };
      return { response: await withRetries(deps, signal, attempt).finally(route.close) };
    },
  };
}
