// The output of `cairn cache why` and `cairn cache stats`: why one key misses, and what causes the misses of each namespace.

import { formatTime } from '../../base/clock.js';
import { type MissCause, missShares } from '../../base/names/miss-cause.js';
import { describeWriter } from '../../base/names/writer.js';
import type { CacheKeyState, CacheNamespace } from '../../client/services/retention-client.js';
import type { CommandContext } from '../command/command-context.js';
import { formatBytes, formatPath } from '../terminal/format.js';

const causeTexts: Readonly<Record<MissCause, string>> = {
  never_stored: 'never stored: no build has uploaded this key here, or it was removed more than a week ago',
  evicted: 'evicted: the cache was full',
  output_missing: 'an output is missing: it was evicted, deleted or never uploaded',
  quota: 'removed by a quota: the namespace was above its quota, or that of an outer one',
  deleted: 'deleted: a client has removed the key, or has cleared its namespace',
  unknown: 'unknown: it was never stored, or the server does not remember its removal, as after a restart',
};

export function showKeyStates({ output, json }: CommandContext, states: readonly CacheKeyState[]): void {
  for (const [index, state] of states.entries()) {
    const { namespace, key, missCause, bytes, writer } = state;
    const [writtenAt, usedAt, removedAt] = [state.writtenAt, state.usedAt, state.removedAt].map(
      (time) => time && formatTime(time),
    );
    if (json) {
      const hit = missCause === undefined;
      output.line(JSON.stringify({ namespace, key, hit, missCause, bytes, writtenAt, usedAt, removedAt, writer }));
      continue;
    }
    const facts = {
      [index === 0 ? 'key' : 'fallback']: `${formatPath(namespace)} ${formatPath(key)}`,
      lookup: missCause === undefined ? 'hit' : `miss, ${causeTexts[missCause]}`,
      size: bytes === undefined ? undefined : formatBytes(bytes),
      written: writtenAt,
      writer: writer && formatPath(describeWriter(writer)),
      'last use': usedAt,
      removed: removedAt,
    };
    if (index > 0) output.line('');
    for (const [name, text] of Object.entries(facts)) if (text) output.line(`${name.padEnd(10)}${text}`);
  }
}

export function formatPercent(part: number, whole = 1): string {
  return whole === 0 ? '-' : `${Math.floor((100 * part) / whole + 1e-9)}%`;
}

const statsHeader = ['HITS', 'MISSES', 'EVICTION', 'QUOTA', 'DELETED', 'NEVER STORED', 'UNKNOWN', 'AS FALLBACK'];

export function showStats({ output, json }: CommandContext, namespaces: readonly CacheNamespace[]): void {
  const line = (cells: readonly (string | number)[], name: string) =>
    output.line(
      [...cells.map((cell, at) => `${cell}`.padStart(Math.max(7, statsHeader[at]!.length))), name].join('  '),
    );
  if (!json) line(statsHeader, 'NAMESPACE');
  for (const { name, hits, misses, missCauses, fallbackHits } of namespaces) {
    const shares = missShares(missCauses);
    if (json) {
      output.line(JSON.stringify({ namespace: name, hits, misses, missCauses, missShares: shares, fallbackHits }));
      continue;
    }
    const avoidable = shares ? [formatPercent(shares.eviction), formatPercent(shares.quota)] : ['-', '-'];
    const { deleted, never_stored, unknown } = missCauses;
    const others = [deleted, never_stored, unknown].map((count) => formatPercent(count, misses));
    line([hits, misses, ...avoidable, ...others, fallbackHits], formatPath(name));
  }
}
