// What the audit log records of an RPC: the event and the fields that its row in method-rules.ts lists.

import {
  type DescMessage,
  type DescMethod,
  isMessage,
  type JsonObject,
  type Message,
  toJson,
} from '@bufbuild/protobuf';
import type { CreateLinkResponse } from '../../../gen/cairn/v1/access_service_pb.js';
import { PruneVersionsResponseSchema } from '../../../gen/cairn/v1/block_service_pb.js';
import { DeleteCacheKeyResponseSchema } from '../../../gen/cairn/v1/retention_service_pb.js';
import { PruneNamedTreeResponseSchema } from '../../../gen/cairn/v1/tree_service_pb.js';
import { prunedDetails } from '../../audit/audit-entry.js';
import { tokenId } from '../../audit/token-id.js';
import type { AuditMark } from '../../common/call-log.js';
import { rulesOf } from './method-rules.js';

/** `response` is undefined until the call has succeeded. */
export function auditMarkOf(method: DescMethod, request: Message, response?: Message): AuditMark {
  const [event, ofRequest, ofResponse = []] = rulesOf(method)!.audit!;
  const details = {
    ...pick(method.input, request, ofRequest),
    ...(response && pick(method.output, response, ofResponse)),
    ...(isMessage(response, PruneNamedTreeResponseSchema) && prunedDetails(response.trees)),
    ...(isMessage(response, PruneVersionsResponseSchema) && prunedDetails(response.versions)),
    ...(isMessage(response, DeleteCacheKeyResponseSchema) && !response.deleted && { outcome: 'not_found' }),
    ...(event === 'link' && response && { link: linkCredential(response as CreateLinkResponse) }),
  };
  return { event, details };
}

function linkCredential({ path }: CreateLinkResponse): string {
  return `link:${tokenId(path.split('/').find((segment) => segment.includes('.'))!)}`;
}

function pick(schema: DescMessage, message: Message, names: readonly string[]): object {
  if (names.length === 0) return {};
  const json = toJson(schema, message, { useProtoFieldName: true }) as JsonObject;
  const picked = JSON.stringify(Object.fromEntries(names.map((name) => [name, json[name]])));
  return JSON.parse(picked, withHexHashes);
}

/** Protobuf's JSON has bytes in base64, but operators search for digests in hex. */
function withHexHashes(key: string, value: unknown): unknown {
  if (!['hash', 'hashes', 'blob', 'tree'].includes(key)) return value;
  const hex = (text: unknown) => Buffer.from(String(text), 'base64').toString('hex');
  return Array.isArray(value) ? value.map(hex) : hex(value);
}
