// The status of one batch item: a gRPC status code and a short message.

import { create } from '@bufbuild/protobuf';
import { callLimits } from '../../../base/limits/call.js';
import { type ItemStatus, ItemStatusSchema } from '../../../gen/cairn/v1/blob_service_pb.js';
import { type ErrorContext, toConnectError } from '../../common/error-map.js';

/** Shared by all successful items, to avoid an allocation for each. */
export const itemSuccess: ItemStatus = create(ItemStatusSchema);

/** Logs server faults, as `toConnectError` does. */
export function itemFailure(error: unknown, context: ErrorContext): ItemStatus {
  const { code, rawMessage } = toConnectError(error, context);
  const lengthMax = callLimits.itemMessageCharactersMax;
  const message =
    rawMessage.length > lengthMax ? `${rawMessage.slice(0, lengthMax - 1).replace(/ \S*$/, '')}…` : rawMessage;
  return create(ItemStatusSchema, { code, message });
}
