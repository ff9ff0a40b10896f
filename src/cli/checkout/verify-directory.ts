// Compares a directory with a tree by hashing every file. Read-only.

import { formatHash } from '../../base/digest.js';
import type { CairnError } from '../../base/errors.js';
import { foldsCase } from '../../client/checkout/case-folding.js';
import { compare } from '../../client/checkout/compare-tree.js';
import type { Difference, Examined } from '../../client/checkout/entry-worker.js';
import { EntryWorkers } from '../../client/checkout/entry-workers.js';
import { unreadErrors } from '../../client/checkout/incomplete-warnings.js';
import { type EntryKind, SafeDirectory } from '../../client/checkout/safe-directory.js';
import { type Place, walkBeside } from '../../client/checkout/tree-walk.js';
import { unreadable } from '../../client/local/file-chunks.js';
import { isInRecord } from '../../client/sync/record-directory.js';
import type { TreeReader } from '../../format/tree/tree-reader.js';
import type { CommandContext } from '../command/command-context.js';
import { readTree } from '../command/read-tree.js';
import { exitCodes } from '../terminal/exit-codes.js';
import { count, formatPath } from '../terminal/format.js';

/** Prints every difference, and sets the exit code `different` if there is one. */
export async function verifyDirectory(context: CommandContext, tree: string, directory: string): Promise<void> {
  await new Verification(context).run(tree, directory);
}

class Verification {
  readonly #workers = new EntryWorkers();
  /** Prefixes of unreadable paths. Entries below them are not reported as missing. */
  readonly #unread: string[] = [];
  #differences = 0;

  constructor(private readonly context: CommandContext) {}

  async run(text: string, directory: string): Promise<void> {
    const { clock } = this.context;
    const startedAt = clock.monotonic();
    let root: SafeDirectory | undefined;
    try {
      const { reader, ...source } = await readTree(this.context, text);
      root = openRoot(directory);
      await this.#compare(reader, root);
      for (const [path, error] of unreadErrors(source, '')) this.context.fail(error, { path });
      const seconds = (clock.monotonic() - startedAt) / 1000;
      this.context.log(
        `${count(reader.itemCount, 'entry', 'entries')}: ${count(this.#differences, 'difference', 'differences')}, ` +
          `in ${seconds.toFixed(1)} s`,
        { tree: formatHash(source.tree), entries: reader.itemCount, differences: this.#differences, seconds },
      );
    } finally {
      await this.#workers.close();
      root?.closeAll();
    }
  }

  async #compare(reader: TreeReader, root: SafeDirectory): Promise<void> {
    const { signal, output } = this.context;
    const steps = walkBeside(reader.items(), {
      root,
      foldsCase: foldsCase(root) ?? false,
      enter: (parent, name, path, existing) => this.#enter(parent, name, path, existing),
      respell: () => {},
      fail: (path, error) => this.#fail(path, error),
    });
    for await (const batch of compare(steps, this.#workers, signal)) {
      for (const step of batch) {
        if (step === 'pause') continue;
        if ('place' in step) this.#report(step.place, step.found);
        else {
          const { directory, path, kind } = step.extra;
          if (!isInRecord(path)) this.#print(kind === 'directory' ? `${path}/` : path, ['extra']);
          directory.release();
        }
      }
      await output.ready();
    }
  }

  #enter(
    parent: SafeDirectory,
    name: string,
    path: string,
    existing: EntryKind | undefined,
  ): SafeDirectory | undefined {
    if (existing === undefined) return undefined;
    if (existing !== 'directory') {
      this.#print(path, ['type']);
      return undefined;
    }
    try {
      return parent.openChild(name);
    } catch (error) {
      this.#fail(path, unreadable(formatPath(path), error));
      return undefined;
    }
  }

  #report({ item, directory }: Place, found: Examined): void {
    directory?.release();
    if (directory === undefined && this.#unread.some((prefix) => item.path.startsWith(prefix))) return;
    if ('failure' in found) this.#fail(item.path, unreadable(formatPath(item.path), found.failure));
    // `#enter` has already printed a directory of the wrong type.
    else if (found.length > 0 && !(item.kind === 'directory' && found[0] === 'type')) this.#print(item.path, found);
  }

  #print(path: string, differences: readonly (Difference | 'extra')[]): void {
    const { json, output } = this.context;
    this.#differences++;
    this.context.endWith(exitCodes.different);
    output.line(json ? JSON.stringify({ path, differences }) : `${differences.join(',')} ${formatPath(path)}`);
  }

  #fail(path: string, error: CairnError): void {
    this.#unread.push(`${path}/`);
    this.context.fail(error, { path });
  }
}

function openRoot(path: string): SafeDirectory {
  try {
    return SafeDirectory.open(path);
  } catch (error) {
    throw unreadable(path, error);
  }
}
