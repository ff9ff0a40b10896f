// The output of `cairn cache why` and `cairn cache stats`: why one key misses, and what causes the misses of each namespace.

import { formatTime } from '../../base/clock.js';
import {
  hasManyUnknown,
  type MissCause,
  type MissLimit,
  mayBeMisnamed,
  missShares,
} from '../../base/names/miss-cause.js';
import { describeWriter } from '../../base/names/writer.js';
import type { CacheKeyState, CacheNamespace } from '../../client/services/retention-client.js';
import type { CommandContext } from '../command/command-context.js';
import { formatBytes, formatPath } from '../terminal/format.js';

const causeTexts: Readonly<Record<MissCause, string>> = {
  never_stored: 'never stored: no build has uploaded this key here, or it was removed more than a week ago',
  evicted: 'evicted: the cache was full',
  output_missing: 'an output is missing: it was evicted, deleted or never uploaded',
  quota: 'removed by a quota: the namespace was above its quota, or that of an outer one',
  refused: 'refused: its last upload was too large, or the server had no space for it',
  deleted: 'deleted: a client has removed the key, or has cleared its namespace',
  unknown: 'unknown: it was never stored, or the server does not remember its removal, as after a crash',
};
const quotaRefusalText = 'refused by a quota: its last upload did not fit';

function describeLimit({ kind, namespace = '', bytes }: MissLimit): string {
  const name = {
    quota: `the quota of ${formatPath(namespace)}`,
    max_blob_size: "the server's --max-blob-size",
    cache_size: "the server's --cache or --max-size",
  }[kind];
  return bytes === undefined ? name : `${name}, now ${formatBytes(bytes)}`;
}

/** `asked` is the namespace that the user has given. */
export function showKeyStates(
  { output, json, log }: CommandContext,
  asked: string,
  states: readonly CacheKeyState[],
): void {
  for (const [index, state] of states.entries()) {
    const { namespace, key, missCause, bytes, limit, writer } = state;
    const [writtenAt, usedAt, removedAt, refusedAt] = [
      state.writtenAt,
      state.usedAt,
      state.removedAt,
      state.refusedAt,
    ].map((time) => time && formatTime(time));
    if (json) {
      const hit = missCause === undefined;
      const times = { writtenAt, usedAt, removedAt, refusedAt };
      output.line(JSON.stringify({ namespace, key, hit, missCause, limit, bytes, ...times, writer }));
      continue;
    }
    const cause = missCause === 'quota' && refusedAt ? quotaRefusalText : missCause && causeTexts[missCause];
    const facts = {
      [index === 0 ? 'key' : 'fallback']: `${formatPath(namespace)} ${formatPath(key)}`,
      lookup: cause === undefined ? 'hit' : `miss, ${cause}`,
      limit: limit && describeLimit(limit),
      size: bytes === undefined ? undefined : formatBytes(bytes),
      written: writtenAt,
      writer: writer && formatPath(describeWriter(writer)),
      'last use': usedAt,
      removed: removedAt,
      refused: refusedAt,
    };
    if (index > 0) output.line('');
    for (const [name, text] of Object.entries(facts)) if (text) output.line(`${name.padEnd(10)}${text}`);
  }
  if (!mayBeMisnamed(states)) return;
  log(
    asked.startsWith('http/')
      ? "check the namespace too: it must have the whole path after /cache/ in the tool's URL, such as http/web/main for /cache/web/main, although `cairn cache ls` lists only http/web"
      : 'check the spelling too: `cairn cache ls` lists the namespaces, and `cairn cache ls NAMESPACE` the keys',
  );
}

export function formatPercent(part: number, whole = 1): string {
  return whole === 0 ? '-' : `${Math.floor((100 * part) / whole + 1e-9)}%`;
}

export function showStats({ output, json, log }: CommandContext, all: readonly CacheNamespace[]): void {
  const namespaces = all.filter(({ hidesLookups }) => !hidesLookups);
  const otherCauses = ['refused', 'deleted', 'never_stored', 'unknown'] as const;
  const otherTitles = otherCauses.map((cause) => cause.replace('_', ' ').toUpperCase());
  const header = ['HITS', 'MISSES', 'EVICTION', 'QUOTA', ...otherTitles, 'AS FALLBACK'];
  const line = (cells: readonly (string | number)[], name: string) =>
    output.line([...cells.map((cell, at) => `${cell}`.padStart(Math.max(7, header[at]!.length))), name].join('  '));
  if (!json) line(header, 'NAMESPACE');
  for (const { name, hits, misses, missCauses, fallbackHits } of namespaces) {
    const shares = missShares(missCauses);
    if (json) {
      output.line(JSON.stringify({ namespace: name, hits, misses, missCauses, missShares: shares, fallbackHits }));
      continue;
    }
    const avoidable = shares ? [formatPercent(shares.eviction), formatPercent(shares.quota)] : ['-', '-'];
    const others = otherCauses.map((cause) => formatPercent(missCauses[cause], misses));
    line([hits, misses, ...avoidable, ...others, fallbackHits], formatPath(name));
  }
  for (const { name } of all.filter(({ hidesLookups }) => hidesLookups)) {
    log(
      `${formatPath(name)} is left out, because you may read only a part of it: an inner namespace has its own counts once it has a quota or a fallback`,
    );
  }
  if (!json && hasManyUnknown(namespaces)) {
    log(
      'UNKNOWN: these keys were never stored, or were evicted. The server cannot tell which for a week after a crash or an upgrade, after more evictions than it remembers, or if several servers share the store',
    );
  }
}
