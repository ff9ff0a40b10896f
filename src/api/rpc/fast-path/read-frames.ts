// CopyService.ReadFrames on the fast path. A backup of a cache reads most of its bytes with this call, and the general
// handler would allocate each of them several times.

import { CairnError } from '../../../base/errors.js';
import { EnvelopeWriter, fieldLength, flag2, tags } from '../../../base/network/envelope.js';
import { withBuffers } from '../../../base/node/buffer-scope.js';
import { ReadFramesRequestSchema } from '../../../gen/cairn/v1/copy_service_pb.js';
import type { PieceFrames, StoredForms } from '../../../store/copy/stored-forms.js';
import { requestedPieces } from '../services/copy-service.js';
import type { FastPathCall } from './call.js';
import { messageReader, type RequestMessages } from './request-messages.js';

const readRequest = messageReader(ReadFramesRequestSchema);

export async function serveReadFrames(
  forms: StoredForms,
  call: FastPathCall,
  messages: RequestMessages,
): Promise<readonly Uint8Array[]> {
  // The hashes are views of the message, and the store may keep them.
  const request = await messages.only('unary', (bytes, cost) => readRequest(new Uint8Array(bytes), cost));
  const pieces = await requestedPieces(request, call.held);
  return withBuffers(async (buffers) => [encodeResponse(await forms.readFrames(pieces, buffers), call)]);
}

function encodeResponse(pieces: readonly PieceFrames[], { buffers }: FastPathCall): Uint8Array {
  const bytes = pieces.reduce((sum, piece) => sum + fieldLength(pieceLength(piece)), 0);
  const writer = new EnvelopeWriter(bytes, (length) => buffers.take(length));
  for (const piece of pieces) {
    writer.tag(tags.bytes1, pieceLength(piece));
    if (piece instanceof CairnError) {
      writer.bytes(flag2);
      continue;
    }
    for (const frame of piece ?? []) {
      writer.tag(tags.bytes1, frame.length);
      writer.bytes(frame);
    }
  }
  return writer.finish();
}

function pieceLength(piece: PieceFrames = []): number {
  return piece instanceof CairnError ? flag2.length : piece.reduce((sum, { length }) => sum + fieldLength(length), 0);
}
