// cairn scrub: reports the results of background scrubbing, or runs a full scrub now.

import type { Command } from 'commander';
import { formatTime } from '../../base/clock.js';
import { formatHash } from '../../base/digest.js';
import { CairnError } from '../../base/errors.js';
import type { DamagedBlob, ScrubClient, ScrubState } from '../../client/services/scrub-client.js';
import { addClientCommand, type CommandContext, withBackgroundContext } from '../command/command-context.js';
import { exitCodes } from '../terminal/exit-codes.js';
import { count } from '../terminal/format.js';

interface ScrubFlags {
  readonly now?: boolean;
  readonly whole?: boolean;
}

export const wholeHelp = 'also hash each blob that shares chunks, which reads its full size';

export function addScrubCommand(program: Command): void {
  addClientCommand(program, 'scrub', {
    summary: 'show scrub progress and damaged blobs, or scrub now',
    details: ['Each server scrubs its blobs in the background. This command reports on one server.'],
    examples: ['cairn scrub', 'cairn scrub --now'],
  })
    .option('--now', 'read and verify all blobs now, at full disk speed')
    .option('--whole', `with --now: ${wholeHelp}`)
    .action(withBackgroundContext(scrub));
}

async function scrub(context: CommandContext, { now = false, whole = false }: ScrubFlags): Promise<void> {
  if (whole && !now) throw new CairnError('invalid_argument', '--whole requires --now');
  const { client, signal, json, output, endWith } = context;
  const scrub = await client.scrub();
  if (now) await checkAll(context, scrub, whole);
  const found: DamagedBlob[] = [];
  for await (const blob of scrub.damaged({ signal, withUnreadable: true })) {
    if (!json) output.line(describe(blob));
    found.push(blob);
  }
  const state = await scrub.state({ signal });
  if (json) output.line(JSON.stringify(toJson(state, found)));
  else for (const line of toLines(state)) output.line(line);
  if (state.damaged + state.unreadable > 0) endWith(exitCodes.unwell);
}

async function checkAll({ signal, startProgress }: CommandContext, scrub: ScrubClient, whole: boolean): Promise<void> {
  const progress = startProgress('checking');
  try {
    let done = 0;
    let expected = 0;
    for await (const { bytes, totalBytes } of scrub.checkAll({ signal, whole })) {
      progress.expect(totalBytes - expected);
      expected = totalBytes;
      progress.advance(bytes - done);
      done = bytes;
    }
  } finally {
    progress.stop();
  }
}

function describe({ digest, damaged, neededBy, isUnreadable }: DamagedBlob): string {
  if (isUnreadable) return `${formatHash(digest.hash)} is unreadable${neededBy ? `; referenced by ${neededBy}` : ''}`;
  const ranges = damaged.map(({ start, end }) => `${start}-${end - 1}`).join(', ');
  const what = ranges === '' ? 'does not match its digest' : `damaged at bytes ${ranges} of ${digest.size}`;
  return `${formatHash(digest.hash)} ${what}; ${neededBy === undefined ? 'not referenced' : `referenced by ${neededBy}`}`;
}

function toLines({ checkedSince, checkedPercent, damaged, unreadable }: ScrubState): string[] {
  const lines = [
    checkedSince === undefined
      ? `${checkedPercent} % of the store has been checked so far`
      : `all blobs have been checked since ${formatTime(checkedSince)}`,
  ];
  if (damaged > 0) {
    lines.push(`${count(damaged, 'blob is', 'blobs are')} damaged on this server`);
    lines.push(
      'a cluster repairs them from other replicas; otherwise upload them again, or run: cairn restore REPOSITORY DIGEST',
    );
    lines.push('afterwards, cairn gc removes the damaged chunks that nothing needs any more');
  }
  if (unreadable > 0) {
    lines.push(`${count(unreadable, 'blob', 'blobs')} could not be read: see the server's log`);
  }
  return damaged + unreadable > 0 ? lines : [...lines, 'nothing is damaged'];
}

function toJson({ checkedSince, ...state }: ScrubState, found: readonly DamagedBlob[]): object {
  const unreadableBlobs = found.flatMap(({ digest: { hash, size }, neededBy, isUnreadable }) =>
    isUnreadable ? { digest: formatHash(hash), size, neededBy } : [],
  );
  return {
    checkedSince: checkedSince && formatTime(checkedSince),
    checkedPercent: state.checkedPercent,
    unreadable: state.unreadable,
    ...(unreadableBlobs.length > 0 && { unreadableBlobs }),
    damaged: found
      .filter(({ isUnreadable }) => !isUnreadable)
      .map(({ digest, damaged, neededBy }) => ({
        digest: formatHash(digest.hash),
        size: digest.size,
        ranges: damaged.map(({ start, end }) => `${start}:${end - start}`),
        neededBy,
      })),
  };
}
