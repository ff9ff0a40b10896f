// The RPCs that the audit log records, each with the fields that it may copy. Secrets stay out because they are not listed.

import { type DescMessage, type DescMethod, type JsonObject, type Message, toJson } from '@bufbuild/protobuf';
import type { CreateLinkResponse } from '../../gen/cairn/v1/access_service_pb.js';
import type { AuditEvent, AuditMark } from '../common/call-log.js';
import { tokenId } from './token-id.js';

/** The event, and the fields of the request and of the response. */
type Audited = readonly [event: AuditEvent, request: readonly string[], response?: readonly string[]];

/** By `Service/Method` within `cairn.v1`. */
const auditedMethods: Readonly<Record<string, Audited>> = {
  'AccountService/Register': ['account', ['username']],
  'AccountService/CreateUser': ['account', ['username', 'roles', 'grants']],
  'AccountService/DeleteUser': ['account', ['username']],
  'AccountService/SetRoles': ['account', ['username', 'roles']],
  'AccountService/SetGrant': ['account', ['username', 'grant']],
  'AccountService/SetPassword': ['account', ['username']],
  'AccountService/CreateToken': ['account', ['username'], ['token']],
  'AccountService/CreateScopedToken': ['account', ['username'], ['token']],
  'AccountService/RevokeToken': ['account', ['username', 'id']],
  'AccountService/RotateSigningKey': ['account', ['overlap_seconds']],
  'AccessService/SetNamespace': [
    'account',
    ['namespace', 'fallback', 'write_once', 'is_public', 'quota_bytes', 'logs_writes', 'max_age_seconds'],
  ],
  'AccessService/CreateLink': [
    'link',
    ['blob', 'file', 'tree', 'tree_name', 'upload', 'upload_file'],
    ['expires_at_ms'],
  ],
  'BlobService/Delete': ['delete', ['hashes', 'force', 'callers']],
  'TreeService/DeleteNamedTree': ['delete', ['name']],
  'TreeService/PruneNamedTree': ['delete', ['name', 'dry_run']],
  'RetentionService/ClearNamespace': ['delete', ['namespace']],
  'RetentionService/DeleteCacheKey': ['delete', ['namespace', 'key']],
  'RetentionService/RemovePins': ['delete', ['name', 'hash']],
  'RetentionService/CollectParts': ['delete', ['trust_metadata', 'accept_loss', 'evict_unclassified']],
  'BlockService/PruneVersions': ['delete', ['ino', 'dry_run']],
  'BlockService/DeleteNumberedFile': ['delete', ['ino']],
  'StreamService/DeleteStream': ['delete', ['stream_key']],
  'ClusterService/DeregisterNode': ['cluster', ['node_id']],
  'ClusterService/UpdateNodeStatus': ['cluster', ['node_id', 'status']],
  'MemberService/RemoveMember': ['cluster', ['node_id']],
  'MemberService/TransferLeadership': ['cluster', ['node_id']],
  'CopyService/WriteCopies': ['cluster', []],
  'CopyService/WriteCopy': ['cluster', []],
  'CopyService/WriteChunked': ['cluster', []],
  'MetaService/CommitTxn': ['cluster', []],
  'MetaService/CompactHistory': ['cluster', ['revision']],
  'RetentionService/WriteNotes': ['cluster', []],
};

export function auditedMethod({ parent, name }: DescMethod): Audited | undefined {
  return auditedMethods[`${parent.typeName.replace('cairn.v1.', '')}/${name}`];
}

/** `response` is undefined until the call has succeeded. */
export function auditMarkOf(method: DescMethod, request: Message, response?: Message): AuditMark {
  const [event, ofRequest, ofResponse = []] = auditedMethod(method)!;
  const details = {
    ...pick(method.input, request, ofRequest),
    ...(response && pick(method.output, response, ofResponse)),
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
