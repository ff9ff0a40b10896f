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
  const early = await keepAlive(exchange, {
    afterMilliseconds: silentMillisecondsMax,
    everyMilliseconds: silentMillisecondsMax,
    headers: xmlHeaders,
    start: xmlDeclaration,
    rest: work.then(({ content }) => xmlDocument(root, content).subarray(xmlDeclaration.length)),
  });
  return early ?? resultResponse(root, await work);
}

export function resultResponse(root: string, { content, headers }: Result): HttpResponse {
  return { status: 200, headers: { ...xmlHeaders, ...headers }, body: xmlDocument(root, content) };
}
