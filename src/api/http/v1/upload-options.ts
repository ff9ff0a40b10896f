// The one reader of what a request asks of a new file version. Every HTTP route that stores a file passes its result on whole.

import type { VersionOptions } from '../../../names/file/version-options.js';
import { writerOf } from '../../auth/writers.js';
import { refuseConditions } from '../conditions.js';
import type { Exchange } from '../exchange.js';
import { wantedReplicas } from '../write-blob.js';
import type { ApiCall } from './api-route.js';
import { invalidParameter } from './check-shape.js';
import { whenFile } from './when-file.js';

/** The headers that `uploadOptions` reads. */
export const uploadHeaders = {
  'cairn-checksum': 'sha256:<hex> of the whole file. Other content is refused',
  'idempotency-key': 'A retry with the same key gets the first response, and adds no version',
  'cairn-copies': 'The number of replicas to wait for',
};

/** The options that each route has in a place of its own: the query, the body or the link. */
type RouteOptions = Required<Pick<VersionOptions, 'ifExists' | 'contentType'>> & Pick<VersionOptions, 's3Headers'>;

export function uploadOptions(
  { exchange, preconditions }: Pick<ApiCall<unknown, unknown>, 'exchange' | 'preconditions'>,
  { ifExists, contentType, s3Headers }: RouteOptions,
): Required<VersionOptions> {
  return {
    ifExists,
    contentType: contentType || undefined,
    s3Headers,
    writer: writerOf(exchange.principal),
    when: whenFile(preconditions),
    copiesMin: wantedReplicas(exchange),
    idempotencyKey: exchange.header('idempotency-key') || undefined,
    expectedSha256: sha256Of(exchange.header('cairn-checksum')),
  };
}

/** For the request that creates a session. It refuses preconditions, which belong to the request that completes one. */
export function sessionOptions(
  exchange: Exchange,
  own: RouteOptions,
): Required<Omit<VersionOptions, 'when'>> & { readonly signal: AbortSignal } {
  refuseConditions(exchange);
  return { signal: exchange.signal, ...uploadOptions({ exchange, preconditions: undefined }, own) };
}

function sha256Of(checksum: string | undefined): string | undefined {
  if (checksum === undefined || /^sha256:[0-9a-f]{64}$/i.test(checksum)) return checksum?.slice(-64).toLowerCase();
  throw invalidParameter('cairn-checksum', 'must be sha256:<64 hex digits>');
}
