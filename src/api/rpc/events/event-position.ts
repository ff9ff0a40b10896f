// Where a watch of events starts or resumes. A revision alone does not identify that: a restored server counts the same revisions
// again, and a caller whose namespaces have changed was never told what they contain. A position therefore has a tag, which
// is a hash of the caller's namespaces and of the nodes' rows at its revision. Every start of a server writes the time
// to its row, so the tags of a restored server differ from those of the history that it has lost. A restored database may
// take a few revisions before any such write, so the tag of an event also has a hash of the event's own change.

import { hash } from 'node:crypto';
import { CairnError } from '../../../base/errors.js';
import type { Within } from '../../../base/names/namespace.js';
import { nodesPrefix } from '../../../cluster/node-rows.js';
import { currentRevision } from '../../../meta/current-revision.js';
import { prefixRange, textKey } from '../../../meta/keys.js';
import type { KvEvent, KvStore, WatchBatch } from '../../../meta/kv.js';

/** The position after which a stream of events starts. */
export interface EventPosition extends Within {
  readonly revision: number;
  /** -1 precedes all events of the revision. */
  readonly index: number;
  readonly stateTag: string;
  /** The hash of the change at this position, if the caller has sent it. `eventsFrom` checks it. */
  readonly changeTag: string;
}

export interface EventPositionDeps {
  readonly kv: Pick<KvStore, 'range' | 'txn'>;
  /** The namespaces that the caller can read now. Undefined stands for all. */
  readable(): Within['within'];
}

/**
 * Returns the position after the given event, or after all existing events if the id is empty. An id without an index
 * precedes all events of its revision. Throws `invalid_argument` for a malformed id, and `out_of_range` if the caller must
 * reload. Fails on a node that is partitioned from the metadata, so that the client tries another.
 */
export async function positionAfter(
  { kv, readable }: EventPositionDeps,
  { afterEventId, resumeTag }: { readonly afterEventId: string; readonly resumeTag: string },
): Promise<EventPosition> {
  const asked = parseEventId(afterEventId);
  const present = await currentRevision(kv);
  const { revision, index } = asked ?? { revision: present + 1, index: -1 };
  const seen = index < 0 ? revision - 1 : revision;
  if (seen > present) throw cannotResume(afterEventId, 'the server has not reached it, and may have been restored');
  const within = readable();
  const stateTag = await stateTagAt(kv, seen, within);
  const given = asked === undefined ? '' : resumeTag;
  if (given !== '' && !given.startsWith(stateTag))
    throw cannotResume(afterEventId, "the server has been restored, or the caller's namespaces have changed");
  return { revision, index, within, stateTag, changeTag: given.slice(stateTag.length) };
}

/** Throws `out_of_range` unless the history has the caller's last change. `first` is the first batch from the position's revision. */
export function checkLastChange({ revision, index, changeTag }: EventPosition, first: WatchBatch): void {
  const change = first.revision === revision ? first.events[index] : undefined;
  if (changeTag !== '' && (change === undefined || changeTagOf(change) !== changeTag))
    throw cannotResume(`${revision}.${index}`, 'the server has been restored');
}

export function changeTagOf(change: KvEvent): string {
  return shortHash(change.kind === 'put' ? [change.item.key, change.item.value] : [change.key]);
}

const shortHash = (parts: readonly Uint8Array[]) => hash('sha256', Buffer.concat(parts)).slice(0, 16);

/** Throws `out_of_range` if the revision is compacted. */
export async function stateTagAt(
  kv: Pick<KvStore, 'range'>,
  revision: number,
  within: Within['within'],
): Promise<string> {
  const nodes = revision === 0 ? [] : (await kv.range(prefixRange(textKey(nodesPrefix)), { revision })).items;
  return shortHash([Buffer.from(JSON.stringify(within ?? null)), ...nodes.map(({ value }) => value)]);
}

/** Undefined for the empty id. */
function parseEventId(eventId: string): Pick<EventPosition, 'revision' | 'index'> | undefined {
  if (eventId === '') return undefined;
  const [, revision, index = -1] = /^(\d{1,15})(?:\.(\d{1,9}))?$/.exec(eventId) ?? [];
  if (revision === undefined) throw new CairnError('invalid_argument', `invalid event id ${JSON.stringify(eventId)}`);
  // Revisions start at 1, so 0 selects all events.
  return Number(revision) === 0 ? { revision: 1, index: -1 } : { revision: Number(revision), index: Number(index) };
}

function cannotResume(eventId: string, reason: string): CairnError {
  return new CairnError(
    'out_of_range',
    `cannot resume after event ${eventId}: ${reason}; start a new watch, and reload`,
  );
}
