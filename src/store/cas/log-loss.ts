// The file `log-lost`, which exists from the time that the log is known to lack acknowledged records until an operator
// accepts that. Meanwhile a missing record proves nothing, so the store removes no file and no segment by itself.
//
// Only the file's existence matters for safety. So a loss can be recorded on a full disk, and survives damage to the file.
//
// The file `log-accepted` lists the segments that were left, so that recovery notices one that is put back too late.

import { join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import type { LogPosition } from '../../lib/log/record.js';
import { replaceFile } from '../../lib/log/replace-file.js';
import { readSmallFile } from '../../lib/log/small-file.js';

/** After a loss, the log skips this many segment ids: the lost part may have had segments that the index never saw. */
const segmentsSkippedAfterLossCount = 256;

export const logLossFile = 'log-lost';
const acceptedFile = 'log-accepted';

export interface Loss {
  /** The first evidence, as a clause for the operator. It has no path outside the data directory. */
  readonly what: string;
  /** The segment that is missing or has unreadable records, or 0. */
  readonly segment: number;
  /** The log was durable up to here. */
  readonly end: LogPosition;
}

/** The first segment for the records that follow a loss. */
export function resumedAt({ end }: Loss): number {
  return end.segment + segmentsSkippedAfterLossCount;
}

export class LogLoss {
  #pending: Loss | undefined;
  #left: readonly number[] = [];
  #changing: Promise<unknown> = Promise.resolve();

  private constructor(
    private readonly fs: FileSystem,
    private readonly directory: string,
  ) {}

  static async open(fs: FileSystem, directory: string): Promise<LogLoss> {
    const loss = new LogLoss(fs, directory);
    const left = (await readSmallFile(fs, join(directory, acceptedFile)))?.toString();
    loss.#left = left?.match(/^\d{1,9}$/gm)?.map(Number) ?? [];
    const text = (await readSmallFile(fs, loss.#path))?.toString();
    if (text === undefined) return loss;
    const [, last = 0, offset = 0, segment = 0, what = 'the details are unknown'] =
      /^end (\d{1,9}) (\d{1,15})\nsegment (\d{1,9})\n([ -~]+)\n$/.exec(text) ?? [];
    loss.#pending = { what, segment: Number(segment), end: { segment: Number(last), offset: Number(offset) } };
    return loss;
  }

  get #path(): string {
    return join(this.directory, logLossFile);
  }

  /** The loss that no operator has accepted yet. */
  get pending(): Loss | undefined {
    return this.#pending;
  }

  /** Takes effect immediately, and is durable when it resolves. Does nothing while another loss is pending. */
  async record(loss: Loss): Promise<void> {
    if (this.#pending !== undefined) return;
    this.#pending = loss;
    const { what, segment, end } = loss;
    await this.#change(async () => {
      const file = await this.fs.create(this.#path).catch((cause: unknown) => {
        // Not `no_space`: a server would then delete the index, which is the evidence.
        throw new CairnError('storage', `the log has lost records (${what}), and recording that failed`, { cause });
      });
      const writing = file.write([Buffer.from(`end ${end.segment} ${end.offset}\nsegment ${segment}\n${what}\n`)], 0);
      await writing.then(() => file.sync()).catch(() => {});
      await file.close();
    });
  }

  /** Reports that putting the segment back has worked. Other segments may still be missing. */
  reportReturn(): void {
    this.#pending &&= { ...this.#pending, what: `${this.#pending.what}, but is back and intact` };
  }

  async accept(): Promise<void> {
    await this.#change(async () => {
      await this.fs.remove(join(this.directory, acceptedFile));
      await this.fs.remove(this.#path);
    });
    this.#pending = undefined;
  }

  /** Call this after `accept`, with the ids in ascending order. */
  recordLeft(segments: readonly number[]): Promise<void> {
    const text = Buffer.from(`${segments.join('\n')}\n`);
    return this.#change(() => replaceFile(this.fs, join(this.directory, acceptedFile), text));
  }

  /** At startup: whether the log lacked this segment when its last loss was accepted. */
  wasGivenUp(segment: number): boolean {
    return segment < (this.#left.at(-1) ?? 0) && !this.#left.includes(segment);
  }

  #change(work: () => Promise<void>): Promise<void> {
    const changed = this.#changing.then(work).then(() => this.fs.syncDirectory(this.directory));
    this.#changing = changed.catch(() => {});
    return changed;
  }
}
