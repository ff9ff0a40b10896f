// The response to a copy or a completion, which may take long. As Amazon does, the server then sends the status 200, the XML
// declaration and white space, and finally the result or an error. Amazon's SDKs look for an error in that body.

import { errorCode } from '../../base/errors.js';
import { publicMessage } from '../common/error-map.js';
import type { Exchange } from '../http/exchange.js';
import type { HttpResponse, ResponseHeaders } from '../http/response.js';
import { keepAlive } from '../http/v1/keep-alive.js';
import { describeS3Error } from './s3-error.js';
import { xmlDeclaration, xmlDocument, xmlHeaders } from './xml.js';

/** Well below the read timeouts of clients, of which the shortest is the 3 s of Amazon's SDK for C++. */
const silentMillisecondsMax = 2000;

interface Result {
  /** The XML within the root element. */
  readonly content: string;
  /** A slow response lacks them. */
  readonly headers: ResponseHeaders;
}

export async function slowResponse(exchange: Exchange, root: string, work: Promise<Result>): Promise<HttpResponse> {
  const body = work.then(
    ({ content }) => xmlDocument(root, content),
    (error: unknown) => {
      exchange.recordFailure(error);
      return describeS3Error(errorCode(error), publicMessage(error), error).body;
    },
  );
  const early = await keepAlive(exchange, {
    afterMilliseconds: silentMillisecondsMax,
    everyMilliseconds: silentMillisecondsMax,
    headers: xmlHeaders,
    start: xmlDeclaration,
    rest: body.then((bytes) => bytes.subarray(xmlDeclaration.length)),
  });
  return early ?? { status: 200, headers: { ...xmlHeaders, ...(await work).headers }, body: await body };
}
