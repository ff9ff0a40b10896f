// Reads the files of a `multipart/form-data` body (RFC 7578) in order. A file that has not fully arrived is streamed, one
// piece at a time. Other fields are refused, except those that upload widgets add.

import { CairnError } from '../../../base/errors.js';
import { MultipartReader, type Part } from '../../../base/node/multipart-reader.js';
import { refuseUnknownNames } from '../../../base/unknown-names.js';
import { decodedBody } from '../decoded-body.js';
import type { Exchange } from '../exchange.js';

/** Non-file fields per multipart form. */
export const formFieldsCountMax = 64;

/** Uppy and FilePond repeat a file's details in these fields, which are skipped like a part without a name. */
const skippedFields = ['', 'file', 'name', 'type', 'relativePath'];

export interface FilePart extends Pick<Part, 'whole' | 'body'> {
  /** The form field's name; empty if it has none. */
  readonly field: string;
  /** As sent, including any path. */
  readonly fileName: string;
  /** As sent, without parameters. Defaults to `text/plain`. */
  readonly contentType: string;
}

/** Throws `invalid_argument` for a malformed form, and `too_large` for too many files or fields. */
export async function* readFileParts(exchange: Exchange, filesMax: number): AsyncGenerator<FilePart> {
  const reader = new MultipartReader(decodedBody(exchange), boundaryOf(exchange), malformed);
  // A single file can be rejected by name before its content arrives. A batch responds only at the end.
  const next = () => reader.next(filesMax > 1);
  let files = 0;
  let fields = 0;
  try {
    for (let part = await next(); part !== undefined; part = await next()) {
      const file = fileOf(part);
      if (file === undefined) fields += 1;
      else files += 1;
      if (files > filesMax) throw tooMany(filesMax === 1 ? 'one file' : `${filesMax} files`);
      if (fields > formFieldsCountMax) throw tooMany(`${formFieldsCountMax} fields`);
      if (file !== undefined) yield file;
      else refuseUnknownNames([fieldNameOf(part)], skippedFields, 'a field', 'parameters belong in the query');
    }
  } finally {
    reader.stop();
  }
}

function fieldNameOf({ headers }: Part): string {
  return headerParameters(headers.get('content-disposition') ?? '').get('name') ?? '';
}

export interface OnlyFilePart extends FilePart {
  /** Call when the body will not be read further. */
  close(): void;
}

/** Reads a form with exactly one file. Its stream ends only after the rest of the form has been validated. */
export async function readOnlyFilePart(exchange: Exchange, field: string): Promise<OnlyFilePart> {
  const parts = readFileParts(exchange, 1);
  // Not awaited: the next piece of the body may come late or never.
  const close = () => void parts.return(undefined).catch(() => {});
  const { value: part } = await parts.next();
  if (part === undefined || part.field !== field) {
    close();
    throw noSuchPart(field);
  }
  if (part.whole !== undefined) await parts.next();
  async function* body(): AsyncGenerator<Uint8Array> {
    yield* part!.body;
    await parts.next();
  }
  return { close, ...part, body: body() };
}

export function noSuchPart(field: string): CairnError {
  const subject = { kind: 'parameter', id: field } as const;
  return new CairnError('invalid_argument', `expected a form part named ${field} with a filename`, { subject });
}

function malformed(how: string): CairnError {
  return new CairnError('invalid_argument', `malformed multipart form: ${how}`);
}

function tooMany(what: string): CairnError {
  return new CairnError('too_large', `the body has more than ${what}`);
}

function boundaryOf(exchange: Exchange): string {
  const type = exchange.header('content-type') ?? '';
  if (!/^multipart\/form-data\s*(;|$)/i.test(type)) {
    throw new CairnError('invalid_argument', `content-type must be multipart/form-data, got ${type || 'none'}`);
  }
  const boundary = headerParameters(type).get('boundary');
  if (!boundary) throw new CairnError('invalid_argument', `content-type ${type} has no boundary`);
  return boundary;
}

function fileOf({ headers, whole, body }: Part): FilePart | undefined {
  const disposition = headers.get('content-disposition') ?? '';
  if (!/^form-data\s*;/i.test(disposition)) return undefined;
  const parameters = headerParameters(disposition);
  // `filename*` takes precedence over `filename` (RFC 6266), and browsers add no escapes to it.
  const encodedName = parameters.get('filename*');
  const fileName = encodedName ?? parameters.get('filename');
  if (fileName === undefined) return undefined;
  const isPlain = encodedName !== undefined || headers.get('content-transfer-encoding')?.toLowerCase() === 'binary';
  const contentType =
    /^[^;]*/
      .exec(headers.get('content-type') ?? '')![0]
      .trim()
      .toLowerCase() || 'text/plain';
  return {
    field: parameters.get('name') ?? '',
    fileName: isPlain ? fileName : unescaped(fileName),
    contentType,
    whole,
    body,
  };
}

/**
 * Browsers escape quotes and line breaks in file names as `%22`, `%0D` and `%0A`, but not the percent sign (HTML,
 * "multipart form data"). Cairn's client sends names verbatim, and signals that with a transfer encoding header.
 */
function unescaped(fileName: string): string {
  return fileName.replace(/%(22|0D|0A)/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
}

const parameter = /;\s*([^\s;=]+?)(\*?)\s*=\s*(?:"((?:[^"\\]|\\.)*)"?|([^;]*))/gs;

/**
 * Parses header parameters, as in `form-data; name="file"; filename="a.txt"`. Returns the parameters by lower-case
 * name. In quotes, a backslash is literal unless a quote or a backslash follows, because some clients send Windows
 * paths unescaped. An extended parameter (RFC 8187) is decoded, and keeps the `*` in its name, since the plain one may
 * be present too.
 */
function headerParameters(header: string): Map<string, string> {
  const parameters = new Map<string, string>();
  // `matchAll` would clone the regular expression on every call.
  for (let found = parameter.exec(header); found !== null; found = parameter.exec(header)) {
    const [, name, star, quoted, plain = ''] = found;
    const value = quoted === undefined ? plain.trim() : quoted.replace(/\\(["\\])/g, '$1');
    parameters.set(`${name!.toLowerCase()}${star}`, star === '' ? value : decoded(value));
  }
  return parameters;
}

function decoded(value: string): string {
  const [, charset, encoded] = /^([^']*)'[^']*'(.*)$/s.exec(value) ?? [];
  if (charset === undefined) return value;
  const bytes = encoded!.replace(/%([0-9a-f]{2})/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
  return Buffer.from(bytes, 'latin1').toString(/^utf-?8$/i.test(charset) ? 'utf8' : 'latin1');
}
