// Files in a `multipart/form-data` body (RFC 7578), one after the other. Those that are not here as a whole are streams that hold one
// piece of the body at a time. Fields that are no files are skipped.

import { CairnError } from '../../../base/errors.js';
import { limits } from '../../../base/limits.js';
import { MultipartReader, type Part } from '../../../base/node/multipart-reader.js';
import type { Exchange } from '../exchange.js';
import { decodedBody } from './decoded-body.js';
import { headerParameters } from './header-parameters.js';

export interface FilePart extends Pick<Part, 'whole' | 'body'> {
  /** Name of the form's field; empty when it has none. */
  readonly field: string;
  /** As the client has sent it, with the path if there is one. */
  readonly fileName: string;
  /** As the client has sent it, without parameters, or `text/plain` when it has sent none. */
  readonly contentType: string;
}

/** `invalid_argument` for a body that is no such form, `too_large` for more than `filesMax` files or too many fields. */
export async function* readFileParts(exchange: Exchange, filesMax: number): AsyncGenerator<FilePart> {
  const reader = new MultipartReader(decodedBody(exchange), boundaryOf(exchange), malformed);
  // A single file may be refused by its name, before any of its bytes have come. Many are answered at the end.
  const next = () => reader.next(filesMax > 1);
  let files = 0;
  let fields = 0;
  try {
    for (let part = await next(); part !== undefined; part = await next()) {
      const file = fileOf(part);
      if (file === undefined) fields += 1;
      else files += 1;
      if (files > filesMax) throw tooMany(filesMax === 1 ? 'one file' : `${filesMax} files`);
      if (fields > limits.formFieldsCountMax) throw tooMany(`${limits.formFieldsCountMax} fields`);
      if (file !== undefined) yield file;
    }
  } finally {
    reader.stop();
  }
}

export interface OnlyFilePart extends FilePart {
  /** To be called when nothing more of the body will be read. */
  close(): void;
}

/** The only file of a body. Its bytes end only when the rest of the body has been read and found in order. */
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
  return new CairnError('invalid_argument', `a part named ${field} with a filename is expected`, { subject });
}

function malformed(how: string): CairnError {
  return new CairnError('invalid_argument', `the body is no form: ${how}`);
}

function tooMany(what: string): CairnError {
  return new CairnError('too_large', `the body has more than ${what}`);
}

function boundaryOf(exchange: Exchange): string {
  const type = exchange.header('content-type') ?? '';
  if (!/^multipart\/form-data\s*(;|$)/i.test(type)) {
    throw new CairnError('invalid_argument', `the body must be multipart/form-data, not ${type || 'of no type'}`);
  }
  const boundary = headerParameters(type).get('boundary');
  if (!boundary) throw new CairnError('invalid_argument', `${type} names no boundary`);
  return boundary;
}

/** Undefined for a part that is no file. */
function fileOf({ headers, whole, body }: Part): FilePart | undefined {
  const disposition = headers.get('content-disposition') ?? '';
  if (!/^form-data\s*;/i.test(disposition)) return undefined;
  const parameters = headerParameters(disposition);
  // Counts before `filename` (RFC 6266), wherever it stands, and browsers escape nothing in it.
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
 * Browsers write a quote or a line break in a file's name as `%22`, `%0D` and `%0A`, and a percent sign as it is (HTML,
 * "multipart form data"). Our own client writes names as they are, and marks them by the part's transfer encoding, which
 * browsers do not send.
 */
function unescaped(fileName: string): string {
  return fileName.replace(/%(22|0D|0A)/gi, (_, hex: string) => String.fromCharCode(Number.parseInt(hex, 16)));
}
