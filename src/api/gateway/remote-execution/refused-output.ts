// Bazel uploads no result after the server has refused one of its outputs. The metadata of each call names its action, so
// the server can still give the action's later misses that cause.

import { CairnError } from '../../../base/errors.js';
import { FieldReader } from '../../../base/network/protobuf.js';
import { resultName } from '../../../names/cache-key/cache-key.js';
import type { Principal } from '../../auth/principal.js';
import type { GatewayReading } from '../gateway-deps.js';
import { recordRefusal } from '../record-refusal.js';

/** A `RequestMetadata` message in base64. */
export const requestMetadataHeader = 'build.bazel.remote.execution.v2.requestmetadata-bin';
const actionIdField = 2;

/** `resourceName` is that of a ByteStream upload, and `metadata` the value of its `requestMetadataHeader`. */
export function recordRefusedOutput(
  deps: Pick<GatewayReading, 'evictedKeys'>,
  principal: Principal,
  resourceName: string,
  metadata: unknown,
  error: unknown,
): void {
  const action = typeof metadata === 'string' ? actionIdIn(Buffer.from(metadata, 'base64')) : '';
  if (!/^[0-9a-f]{64}$/.test(action)) return;
  const instance = resourceName.slice(0, Math.max(0, resourceName.search(/(?:^|\/)uploads\//)));
  recordRefusal(deps, principal, resultName(instance, action), error);
}

/** Empty if the message is malformed. */
function actionIdIn(message: Uint8Array): string {
  const reader = new FieldReader(message, () => new CairnError('invalid_argument', 'malformed request metadata'));
  try {
    while (reader.next()) if (reader.field === actionIdField) return Buffer.from(reader.bytes()).toString();
    return '';
  } catch {
    return '';
  }
}
