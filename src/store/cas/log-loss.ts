// The file `log-lost`, which exists from the moment that the log is known to lack acknowledged records until an operator
// accepts that. Meanwhile a missing record proves nothing, so the store removes no file and no segment by itself.
//
// Only the file's existence matters for safety. So a loss can be recorded on a full disk, and survives damage to the file.

import { join } from 'node:path';
import { CairnError } from '../../base/errors.js';
import { limits } from '../../base/limits.js';
import type { FileSystem } from '../../lib/log/file-system.js';
import type { LogPosition } from '../../lib/log/record.js';

export const logLossFile = 'log-lost';

export interface Loss {
  /** The first evidence, as a clause for the operator. It has no path outside the data directory. */
  readonly what: string;
  /** The log was durable up to here. */
  readonly end: LogPosition;
}

export class LogLoss {
  #pending: Loss | undefined;
  #changing: Promise<unknown> = Promise.resolve();

  private constructor(
    private readonly fs: FileSystem,
    private readonly directory: string,
  ) {}

  static async open(fs: FileSystem, directory: string): Promise<LogLoss> {
    const loss = new LogLoss(fs, directory);
    const file = await fs.open(loss.#path, 'read');
    if (file === undefined) return loss;
    const bytes = Buffer.alloc(limits.storeFileBytesMax);
    const text = bytes.toString('latin1', 0, await file.read(bytes, 0).finally(() => file.close()));
    const [, segment = 0, offset = 0, what = 'the details are unknown'] =
      /^end (\d{1,9}) (\d{1,15})\n([ -~]+)\n$/.exec(text) ?? [];
    loss.#pending = { what, end: { segment: Number(segment), offset: Number(offset) } };
    return loss;
  }

  get #path(): string {
    return join(this.directory, logLossFile);
  }

  /** The loss that no operator has accepted yet. */
  get pending(): Loss | undefined {
    return this.#pending;
  }

  /** Takes effect at once, and is durable when it resolves. Does nothing while another loss is pending. */
  async record(loss: Loss): Promise<void> {
    if (this.#pending !== undefined) return;
    this.#pending = loss;
    const { what, end } = loss;
    await this.#change(async () => {
      const file = await this.fs.create(this.#path).catch((cause: unknown) => {
        // Not `no_space`: a server would then delete the index, which is the evidence.
        throw new CairnError('storage', `the log has lost records (${what}), and recording that failed`, { cause });
      });
      const writing = file.write([Buffer.from(`end ${end.segment} ${end.offset}\n${what}\n`)], 0);
      await writing.then(() => file.sync()).catch(() => {});
      await file.close();
    });
  }

  async accept(): Promise<void> {
    await this.#change(() => this.fs.remove(this.#path));
    this.#pending = undefined;
  }

  #change(work: () => Promise<void>): Promise<void> {
    const changed = this.#changing.then(work).then(() => this.fs.syncDirectory(this.directory));
    this.#changing = changed.catch(() => {});
    return changed;
  }
}
