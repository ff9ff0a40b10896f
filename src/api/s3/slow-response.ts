// The response to a call that may take long. As Amazon does, the server then sends the status 200, the XML declaration and white
// space, and finally the result. Unlike Amazon, it breaks the response off if the call fails: some tools trust the status, ignore an
// error in the body, and delete the source of their copy.

import type { Exchange } from '../http/exchange.js';
import type { HttpResponse, ResponseHeaders } from '../http/response.js';
import { keepAlive } from '../http/v1/keep-alive.js';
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
  // In HTTP/1.0, a response that breaks off looks complete.
  if (!exchange.supportsChunked) return resultResponse(root, await work);
  const early = await keepAlive(exchange, {
    afterMilliseconds: silentMillisecondsMax,
    everyMilliseconds: silentMillisecondsMax,
    headers: xmlHeaders,
    start: xmlDeclaration,
    rest: work.then(({ content }) => xmlDocument(root, content).subarray(xmlDeclaration.length)),
  });
  if (early === undefined) return resultResponse(root, await work);
  work.catch((error: unknown) => {
    exchange.recordFailure(error);
    // The client learns no cause, so the log must have it.
    exchange.fault = error;
  });
  return early;
}

export function resultResponse(root: string, { content, headers }: Result): HttpResponse {
  return { status: 200, headers: { ...xmlHeaders, ...headers }, body: xmlDocument(root, content) };
}
