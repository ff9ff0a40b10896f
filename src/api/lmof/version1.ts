// LMOF version 1: JSON bodies `{type, request_id, data}`, with file content in base64. Bodies are buffered whole, so
// larger files need version 2 or HTTP. The 64-bit request id is written with all its digits, and is read from the
// header, because JSON parsers round it.

import { type TSchema, Type } from '@sinclair/typebox';
import { Value } from '@sinclair/typebox/value';
import { concatBytes } from '../../base/bytes.js';
import { CairnError } from '../../base/errors.js';
import { callLimits } from '../../base/limits/call.js';
import { mib } from '../../base/units.js';
import { refuseUnknownNames } from '../../base/unknown-names.js';
import type { HeldBytes } from '../flow/held-bytes.js';
import { countJsonFields } from '../flow/message-cost.js';
import type { Codec } from './codec.js';
import { encodeHeader } from './header.js';
import type { AnyRequest, DownloadResponse } from './lmof-messages.js';
import { type Action, messageTypes, responseName } from './message-types.js';

const wholeNumber = Type.Integer({ minimum: 0, maximum: Number.MAX_SAFE_INTEGER });
/** The file service checks the range. */
const pageNumber = Type.Optional(Type.Integer());
const fileId = { file_id: Type.String() };
/** Largest body of a version 1 upload (JSON with Base64), and the largest file that fits such a response. */
export const lmofJsonBytesMax = 32 * mib;
export const lmofJsonContentBytesMax = 24 * mib;
/** JSON values in a version 1 body. */
const lmofFieldsCountMax = 1024;

const schemas = {
  UPLOAD: Type.Object({
    file_name: Type.String(),
    file_size: Type.Optional(wholeNumber),
    content_type: Type.Optional(Type.String()),
    if_exists: Type.Optional(Type.String()),
    file_content: Type.String(),
  }),
  DOWNLOAD: Type.Object({
    ...fileId,
    offset: Type.Optional(wholeNumber),
    length: Type.Optional(wholeNumber),
    version: Type.Optional(wholeNumber),
  }),
  DELETE: Type.Object(fileId),
  LIST: Type.Object({ page: pageNumber, page_size: pageNumber, prefix: Type.Optional(Type.String()) }),
  HEARTBEAT: Type.Object({
    node_id: Type.Optional(Type.String()),
    stats: Type.Optional(Type.Record(Type.String(), Type.Unknown())),
  }),
  AUTH: Type.Object({
    token: Type.Optional(Type.String()),
    username: Type.Optional(Type.String()),
    password: Type.Optional(Type.String()),
  }),
} satisfies Record<Action, TSchema>;

const changesData = (action: Action) => action === 'UPLOAD' || action === 'DELETE';

export const version1: Codec = {
  version: 1,
  bodyBytesMax: (action) => (action === 'UPLOAD' ? lmofJsonBytesMax : callLimits.lmofMetadataBytesMax),
  async read(action, requestId, body, held) {
    const bytes = await body.read(body.remaining, held);
    return { action, request: requestOf(action, dataOf(action, requestId, bytes)) } as AnyRequest;
  },
  async *respond(requestId, { action, response }, held) {
    const data = action === 'DOWNLOAD' ? await withContent(response, held) : response;
    yield message(messageTypes[responseName(action)], requestId, `"data":${JSON.stringify(data)}`);
  },
  fail(requestId, { type, action }, failure) {
    const fields = JSON.stringify(failure).slice(1, -1);
    return message(action === undefined ? type : messageTypes[responseName(action)], requestId, fields);
  },
};

function message(type: number, requestId: bigint, fields: string): readonly Uint8Array[] {
  const name = Object.entries(messageTypes).find(([, number]) => number === type)?.[0] ?? 'UNKNOWN';
  const body = Buffer.from(`{"type":"${name}","request_id":${requestId},${fields}}`);
  return [encodeHeader({ version: 1, type, length: BigInt(body.length), requestId }), body];
}

/** Returns a request's `data`. Its `type` and `request_id`, if present, must match the header. */
function dataOf(action: Action, requestId: bigint, bytes: Buffer): unknown {
  if (countJsonFields(bytes, lmofFieldsCountMax) > lmofFieldsCountMax) {
    throw new CairnError('too_large', `a body must have at most ${lmofFieldsCountMax} values`);
  }
  const body = parseJson(bytes);
  if (typeof body !== 'object' || body === null) throw invalid('the body must be a JSON object');
  if (changesData(action)) refuseUnknownNames(Object.keys(body), ['type', 'request_id', 'data'], 'a field');
  const { type, request_id: id, data } = body as Readonly<Record<string, unknown>>;
  if (type !== undefined && type !== `${action}_REQUEST`) {
    throw invalid(`the header's type is ${action}_REQUEST, but the body's is ${JSON.stringify(type).slice(0, 64)}`);
  }
  // The JSON parser rounds large numbers, so round the header's id the same way.
  const isSame = id === undefined || (typeof id === 'number' ? id === Number(requestId) : id === `${requestId}`);
  if (!isSame) throw invalid(`the body's request_id differs from the header's, ${requestId}`);
  return data ?? {};
}

function parseJson(bytes: Buffer): unknown {
  if (bytes.length === 0) return {};
  try {
    return JSON.parse(new TextDecoder('utf-8', { fatal: true }).decode(bytes));
  } catch (cause) {
    throw new CairnError('invalid_argument', 'the body is not valid UTF-8 JSON', { cause });
  }
}

function requestOf(action: Action, data: unknown): unknown {
  const schema = schemas[action];
  if (!Value.Check(schema, data)) {
    const first = Value.Errors(schema, data).First();
    throw invalid(`data${first?.path.replaceAll('/', '.') ?? ''}: ${first?.message ?? 'invalid value'}`);
  }
  if (changesData(action)) refuseUnknownNames(Object.keys(data), Object.keys(schema.properties), 'a field');
  if (action !== 'UPLOAD') return data;
  const { file_content: text, ...rest } = data as { file_content: string };
  return { ...rest, isSizeExact: false, content: contentOf(text) };
}

/** Node's decoder silently skips invalid characters, so detect them by the decoded length. */
function contentOf(text: string): Buffer {
  const content = Buffer.from(text, 'base64');
  const unpadded = text.replace(/={1,2}$/, '');
  if (unpadded.length !== Math.ceil((content.length * 4) / 3)) throw invalid('data.file_content is not Base64');
  return content;
}

async function withContent({ content, ...rest }: DownloadResponse, held: HeldBytes): Promise<object> {
  if (rest.length > lmofJsonContentBytesMax) {
    throw new CairnError(
      'too_large',
      `version 1 sends at most ${lmofJsonContentBytesMax} bytes per response: set offset and length, or use version 2`,
    );
  }
  held.take(rest.length);
  const pieces = await Array.fromAsync(content, (piece) => Uint8Array.from(piece));
  return { ...rest, file_content: Buffer.from(concatBytes(pieces)).toString('base64') };
}

function invalid(message: string): CairnError {
  return new CairnError('invalid_argument', message);
}
