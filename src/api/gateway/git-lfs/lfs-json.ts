// The JSON messages of the Git LFS API, which have their own media type.

import type { Static, TSchema } from '@sinclair/typebox';
import type { Exchange } from '../../http/exchange.js';
import { type DescribeError, type HttpResponse, jsonBody, jsonResponse } from '../../http/response.js';
import { readJson } from '../../http/v1/json-body.js';

const mediaType = 'application/vnd.git-lfs+json';

export function readLfsJson<Shape extends TSchema>(exchange: Exchange, shape: Shape): Promise<Static<Shape>> {
  return readJson(exchange, shape, mediaType);
}

export function lfsResponse(status: number, value: unknown): HttpResponse {
  return jsonResponse(status, value, { 'content-type': mediaType });
}

export const describeLfsError: DescribeError = (code, message) => {
  const body = jsonBody({ code, message });
  const challenge = code === 'unauthenticated' && { 'lfs-authenticate': 'Basic realm="cairn"' };
  return { headers: { 'content-type': mediaType, ...challenge }, body };
};
