// LMOF version 2: a body is a length (u32, big-endian), a Protocol Buffers message of that length, and any file
// content. Files are streamed, and a download is split into messages that may interleave with other responses.

import {
  create,
  type DescMessage,
  fromBinary,
  fromJson,
  type JsonObject,
  type MessageInitShape,
  type MessageShape,
  toBinary,
} from '@bufbuild/protobuf';
import { CairnError } from '../../base/errors.js';
import { callLimits } from '../../base/limits/call.js';
import { protocolLimits } from '../../base/limits/protocol.js';
import {
  AuthRequestSchema,
  DeleteRequestSchema,
  DownloadRequestSchema,
  HeartbeatRequestSchema,
  ListRequestSchema,
  ResponseSchema,
  UploadRequestSchema,
} from '../../gen/cairn/lmof/v2/lmof_pb.js';
import type { Codec } from './codec.js';
import { encodeHeader } from './header.js';
import type { AnyRequest, AnyResponse, DownloadResponse } from './lmof-messages.js';
import type { MessageBody } from './message-body.js';
import { type Action, messageTypes, responseName } from './message-types.js';

const lengthBytes = 4;

export const version2: Codec = {
  version: 2,
  bodyBytesMax: (action) =>
    lengthBytes + callLimits.lmofMetadataBytesMax + (action === 'UPLOAD' ? protocolLimits.blobBytesMax : 0),
  async read(action, _requestId, body, held) {
    const length = (await body.read(lengthBytes, held)).readUInt32BE();
    if (length > callLimits.lmofMetadataBytesMax) {
      throw new CairnError(
        'too_large',
        `a message must be at most ${callLimits.lmofMetadataBytesMax} bytes, got ${length}`,
      );
    }
    const message = await body.read(length, held);
    if (action !== 'UPLOAD' && body.remaining > 0) throw invalid('unexpected bytes after the message');
    return readers[action](message, body);
  },
  async *respond(requestId, response) {
    if (response.action === 'DOWNLOAD') yield* parts(requestId, response.response);
    else yield respond(requestId, response.action, outcomeOf(response));
  },
  fail(requestId, { type, action }, failure) {
    const outcome = { case: 'failure', value: { ...failure, details: { ...failure.details } } } as const;
    return framed(requestId, action === undefined ? type : messageTypes[responseName(action)], outcome);
  },
};

type Outcome = NonNullable<MessageInitShape<typeof ResponseSchema>['outcome']>;

const readers: Record<Action, (bytes: Buffer, body: MessageBody) => AnyRequest> = {
  UPLOAD(bytes, body) {
    const { fileName, fileSize, contentType, ifExists } = decode(UploadRequestSchema, bytes);
    if (fileSize !== BigInt(body.remaining)) {
      throw invalid(`file_size is ${fileSize}, but ${body.remaining} bytes follow`);
    }
    return {
      action: 'UPLOAD',
      request: {
        file_name: fileName,
        file_size: Number(fileSize),
        isSizeExact: true,
        content_type: contentType || undefined,
        if_exists: ifExists || undefined,
        content: body.pieces(),
      },
    };
  },
  DOWNLOAD(bytes) {
    const { fileId, offset, length, version } = decode(DownloadRequestSchema, bytes);
    const request = {
      file_id: fileId,
      offset: safeNumber(offset),
      length: length === undefined ? undefined : safeNumber(length),
      version: version === undefined ? undefined : safeNumber(version),
    };
    return { action: 'DOWNLOAD', request };
  },
  DELETE: (bytes) => ({ action: 'DELETE', request: { file_id: decode(DeleteRequestSchema, bytes).fileId } }),
  LIST(bytes) {
    const { page, pageSize, prefix } = decode(ListRequestSchema, bytes);
    return { action: 'LIST', request: { page, page_size: pageSize, prefix } };
  },
  HEARTBEAT: (bytes) => ({
    action: 'HEARTBEAT',
    request: { node_id: decode(HeartbeatRequestSchema, bytes).nodeId || undefined },
  }),
  AUTH(bytes) {
    const { token, username, password } = decode(AuthRequestSchema, bytes);
    return {
      action: 'AUTH',
      request: { token: token || undefined, username: username || undefined, password: password || undefined },
    };
  },
};

function decode<Desc extends DescMessage>(schema: Desc, bytes: Uint8Array): MessageShape<Desc> {
  try {
    return fromBinary(schema, bytes, { readUnknownFields: false });
  } catch (cause) {
    throw new CairnError('invalid_argument', `the body is not a valid ${schema.name}`, { cause });
  }
}

/** Clamps to the largest safe integer, which exceeds any file's size. */
function safeNumber(value: bigint): number {
  return value > BigInt(Number.MAX_SAFE_INTEGER) ? Number.MAX_SAFE_INTEGER : Number(value);
}

/** The responses have the same fields as the protobuf messages, so they can be parsed as protobuf JSON. */
function outcomeOf({ action, response }: Exclude<AnyResponse, { action: 'DOWNLOAD' }>): Outcome {
  return fromJson(ResponseSchema, { [action.toLowerCase()]: response } as unknown as JsonObject).outcome as Outcome;
}

async function* parts(
  requestId: bigint,
  { content, ...file }: DownloadResponse,
): AsyncGenerator<readonly Uint8Array[]> {
  const end = file.offset + file.length;
  let offset = file.offset;
  const part = (bytes: Uint8Array) => {
    const isLast = offset + bytes.length === end;
    const value = {
      fileId: file.file_id,
      fileName: file.file_name,
      fileSize: BigInt(file.file_size),
      offset: BigInt(offset),
      length: BigInt(bytes.length),
      isLast,
    };
    offset += bytes.length;
    return respond(requestId, 'DOWNLOAD', { case: 'download', value }, bytes);
  };
  if (file.length === 0) yield part(new Uint8Array(0));
  for await (const piece of content) if (piece.length > 0) yield part(piece);
  if (offset !== end) throw new CairnError('corrupt', `the file ended after ${offset} bytes`);
}

function respond(requestId: bigint, action: Action, outcome: Outcome, bytes?: Uint8Array): readonly Uint8Array[] {
  return framed(requestId, messageTypes[responseName(action)], outcome, bytes);
}

function framed(requestId: bigint, type: number, outcome: Outcome, bytes?: Uint8Array): readonly Uint8Array[] {
  const message = toBinary(ResponseSchema, create(ResponseSchema, { outcome }));
  const length = BigInt(lengthBytes + message.length + (bytes?.length ?? 0));
  const head = Buffer.concat([
    encodeHeader({ version: 2, type, length, requestId }),
    Buffer.alloc(lengthBytes),
    message,
  ]);
  head.writeUInt32BE(message.length, head.length - message.length - lengthBytes);
  return bytes === undefined ? [head] : [head, bytes];
}

function invalid(message: string): CairnError {
  return new CairnError('invalid_argument', message);
}
