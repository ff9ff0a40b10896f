// How a protocol on top of HTTP, such as S3, differs from Cairn's own routes in what every request has.

import type { Eventual } from '../../base/async/eventual.js';
import type { OtherCall } from '../common/call-log.js';
import type { DescribeError } from './response.js';

/** What a signature can cover. */
export interface SignedRequest {
  readonly method: string;
  /** Not decoded. */
  readonly path: string;
  readonly query: URLSearchParams;
  header(name: string): string | undefined;
  /** Undefined on the GET fast path. */
  readonly request?: { readonly headers: object };
}

export interface Dialect {
  /** For logs and metrics. */
  readonly protocol: OtherCall['protocol'];
  /** Translates a request's credentials into an `Authorization` header. Called only on a server with accounts. */
  authorizationOf(request: SignedRequest): Eventual<string | undefined>;
  readonly describeError: DescribeError;
}
