// The outcome of one item of a batch: a status code of gRPC, which Connect has as well, with a short message.

import { create } from '@bufbuild/protobuf';
import { limits } from '../../../base/limits.js';
import { type ItemStatus, ItemStatusSchema } from '../../../gen/cairn/v1/blob_service_pb.js';
import { type ErrorContext, toConnectError } from '../../common/error-map.js';

/** All successful items share this one message, so that none has to be made for each. */
export const itemSuccess: ItemStatus = create(ItemStatusSchema);

/** Logs what is this server's fault, as `toConnectError` does. */
export function itemFailure(error: unknown, context: ErrorContext): ItemStatus {
  const { code, rawMessage } = toConnectError(error, context);
  return create(ItemStatusSchema, { code, message: rawMessage.slice(0, limits.itemMessageCharactersMax) });
}
