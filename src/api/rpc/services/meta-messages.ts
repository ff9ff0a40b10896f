// Converts metadata types to and from their messages, and estimates their encoded size. Values under the accounts
// prefix are redacted: an admin could otherwise keep the signing key and sign tokens after losing the role. Only
// backups get the account records, which include password hashes.

import type { MessageInitShape } from '@bufbuild/protobuf';
import { CairnError } from '../../../base/errors.js';
import { metadataLimits } from '../../../base/limits/metadata.js';
import {
  type MetaCompare,
  MetaComparison,
  type MetaEventSchema,
  type MetaItemSchema,
  type MetaOperation,
  type MetaRange,
  type MetaResultSchema,
  MetaRole,
} from '../../../gen/cairn/v1/meta_service_pb.js';
import { isInRange, isOfAccounts, prefixRange } from '../../../meta/keys.js';
import type {
  Compare,
  Comparison,
  KeyRange,
  KeyValue,
  KvEvent,
  NodeRole,
  Operation,
  OperationResult,
  Page,
} from '../../../meta/kv.js';
import { accountPrefix } from '../../auth/account-records.js';
import { base64Length } from '../call/base64.js';

const accounts = prefixRange(accountPrefix);

export function toMetaItem(item: KeyValue, withAccounts = false): MessageInitShape<typeof MetaItemSchema> {
  const isHidden = isOfAccounts(item.key) && !(withAccounts && isInRange(item.key, accounts));
  return {
    key: item.key,
    value: isHidden ? new Uint8Array(0) : item.value,
    createRevision: BigInt(item.createRevision),
    revision: BigInt(item.revision),
    version: BigInt(item.version),
  };
}

export function toMetaEvent(event: KvEvent): MessageInitShape<typeof MetaEventSchema> {
  if (event.kind === 'put') return { item: toMetaItem(event.item) };
  return { item: { key: event.key, revision: BigInt(event.revision) }, deleted: true };
}

export function fromMetaRange(range: MetaRange | undefined): KeyRange {
  if (range === undefined) throw new CairnError('invalid_argument', 'range is required');
  return { start: range.start, end: range.end };
}

/** Zero and empty fields count as unset. */
export function fromPageFields(fields: { limit: number; after: Uint8Array; keysOnly: boolean }) {
  const { limit, after, keysOnly } = fields;
  return {
    limit: limit === 0 ? metadataLimits.kvPageCountMax : Math.min(limit, metadataLimits.kvPageCountMax),
    after: after.length === 0 ? undefined : after,
    keysOnly,
  };
}

const comparisons: Readonly<Record<MetaComparison, Comparison | undefined>> = {
  [MetaComparison.UNSPECIFIED]: undefined,
  [MetaComparison.EQUAL]: '=',
  [MetaComparison.NOT_EQUAL]: '!=',
  [MetaComparison.LESS]: '<',
  [MetaComparison.GREATER]: '>',
};

export function fromMetaCompare({ key, is: wireComparison, target }: MetaCompare): Compare {
  const is = comparisons[wireComparison];
  if (is === undefined || target.case === undefined) {
    throw new CairnError('invalid_argument', 'a compare needs a comparison and a target');
  }
  if (target.case === 'value' && isOfAccounts(key)) {
    throw new CairnError('permission_denied', 'account values cannot be read or compared');
  }
  if (target.case === 'value') return { key, is, target: 'value', value: target.value };
  return { key, is, target: target.case, value: Number(target.value) };
}

export function fromMetaOperation({ operation }: MetaOperation): Operation {
  switch (operation.case) {
    case 'put':
      if (isOfAccounts(operation.value.key)) {
        throw new CairnError('permission_denied', 'accounts can be changed only through AccountService');
      }
      return { kind: 'put', key: operation.value.key, value: operation.value.value };
    case 'delete':
      return { kind: 'delete', range: fromMetaRange(operation.value.range) };
    case 'read':
      return { kind: 'range', range: fromMetaRange(operation.value.range), ...fromPageFields(operation.value) };
    default:
      throw new CairnError('invalid_argument', 'an operation is missing');
  }
}

/** Truncates pages so that together they fit one response. Call `fit` for each page, in order. */
export class PageFitter {
  #bytes = 0;

  constructor(
    private readonly json: boolean,
    private readonly withAccounts = false,
  ) {}

  fit(page: Page) {
    const items: KeyValue[] = [];
    for (const item of page.items) {
      if (this.#bytes >= metadataLimits.kvPageBytesMax) break;
      this.#bytes += itemBytes(item, this.json);
      items.push(item);
    }
    return {
      items: items.map((item) => toMetaItem(item, this.withAccounts)),
      more: page.more || items.length < page.items.length,
    };
  }
}

export function toMetaResult(result: OperationResult, fitter: PageFitter): MessageInitShape<typeof MetaResultSchema> {
  if (result.kind === 'range') return fitter.fit(result);
  return result.kind === 'delete' ? { deleted: BigInt(result.deleted) } : {};
}

export const metaRoles: Readonly<Record<NodeRole, MetaRole>> = {
  leader: MetaRole.LEADER,
  follower: MetaRole.FOLLOWER,
  candidate: MetaRole.CANDIDATE,
  learner: MetaRole.LEARNER,
};

/** Splits events into runs that each fit a message. The boolean says whether more runs follow. */
export function* eventRuns(events: readonly KvEvent[], json: boolean): Generator<[readonly KvEvent[], boolean]> {
  let start = 0;
  let bytes = 0;
  for (const [i, event] of events.entries()) {
    if (i > start && bytes >= metadataLimits.kvPageBytesMax) {
      yield [events.slice(start, i), true];
      start = i;
      bytes = 0;
    }
    bytes += event.kind === 'put' ? itemBytes(event.item, json) : bytesIn(event.key, json);
  }
  yield [events.slice(start), false];
}

/** The maximum overhead of an item besides its key and value: tags, lengths, field names, numbers. */
const binaryItemBytes = 64;
const jsonItemBytes = 192;

function itemBytes({ key, value }: KeyValue, json: boolean): number {
  return bytesIn(key, json) + bytesIn(value, json);
}

function bytesIn(bytes: Uint8Array, json: boolean): number {
  return json ? base64Length(bytes.length) + jsonItemBytes : bytes.length + binaryItemBytes;
}
