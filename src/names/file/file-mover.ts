// Renames files. One transaction moves a file's row by name and rewrites its row by id. Every other change
// is conditional on one of these two rows, and so retries. The version rows, which are the GC roots,
// are keyed by id and stay as they are. A move never replaces a file. A move under a stricter keep rule starts a grace period.

import { allDone } from '../../base/async/all-done.js';
import { inBatches } from '../../base/async/in-batches.js';
import { yieldTurn } from '../../base/async/interruptible.js';
import { agreedTime, type Clock } from '../../base/clock.js';
import { CairnError } from '../../base/errors.js';
import { isFolderMarker } from '../../base/names/folder-marker.js';
import { type ExpiringVersions, keepsAsMuch, mayPrune } from '../../base/names/keep-rule.js';
import { nextNameTime } from '../../base/names/name-time.js';
import { rowCost, type WriteRules } from '../../base/names/namespace.js';
import { addExpiring } from '../../base/names/version-history.js';
import { absent, prefixRange, unchanged } from '../../meta/keys.js';
import type { KeyValue, KvStore, Operation } from '../../meta/kv.js';
import { rowsIn } from '../../meta/within-ranges.js';
import { readCounts } from './file-counts.js';
import { expiringOfFile } from './file-history.js';
import { type FileInfo, timesOfFile } from './file-info.js';
import { checkFileName, checkFolder, nameInFolder } from './file-name.js';
import { encodeCounts, type FileRow, fileInfo, fileKeys, putsOfFile } from './file-rows.js';
import { folderNotFound } from './folder-files.js';
import { type FoundFile, foundFile } from './put-versions.js';
import type { Condition, VersionAdder } from './version-adder.js';

/** Files moved per transaction. Each uses three of `kvOperationsCountMax`. */
export const filesMovedPerTxnCountMax = 40;

export interface FileMoverDeps {
  readonly kv: KvStore;
  readonly clock: Pick<Clock, 'now' | 'agreed'>;
  readonly adder: Pick<VersionAdder, 'change'>;
  readonly rules: WriteRules;
  /** Throws `not_found` if there is no such file. */
  readonly read: (fileId: string) => Promise<FoundFile>;
  /** Deletes the file, unless it has changed or is gone. */
  readonly remove: (file: FoundFile) => Promise<void>;
}

export interface FolderMove {
  readonly from: string;
  readonly to: string;
  /** Called with the old name of each file. Throws if the file must not move. */
  readonly check?: ((name: string) => void) | undefined;
  /** Called after each transaction, with the number of its files. */
  readonly onMoved: (count: number, expiring: ExpiringVersions | undefined) => void;
  readonly signal?: AbortSignal | undefined;
}

interface MoveResult {
  readonly expiring?: ExpiringVersions | undefined;
}

interface Move extends FoundFile {
  readonly newName: string;
}

export class FileMover {
  constructor(private readonly deps: FileMoverDeps) {}

  /** Throws `not_found` if there is no such file, and `already_exists` if another file has the name. */
  async rename(fileId: string, newName: string, when?: Condition): Promise<FileInfo & MoveResult> {
    checkFileName(newName);
    return this.deps.adder.change(async () => {
      const { item, row } = await this.deps.read(fileId);
      const info = fileInfo(row, row.latest);
      when?.(info);
      if (row.name === newName) return info;
      await this.#checkDestination(row.name, newName);
      const result = await this.#commit([{ item, row, newName }]);
      return result && { ...fileInfo(result.rows[0]!, row.latest), expiring: result.expiring };
    });
  }

  /**
   * Checks all files first, and then moves them in name order, several per transaction. After a failure each file is in
   * exactly one of the folders, and the same call moves the rest.
   */
  async moveFolder(move: FolderMove): Promise<void> {
    const { kv, adder } = this.deps;
    await this.#checkFolderMove(move);
    const range = prefixRange(fileKeys.byName(move.from));
    for (let after: Uint8Array | undefined, more = true; more;) {
      await yieldTurn(move.signal);
      const options = { after, limit: filesMovedPerTxnCountMax };
      const moved = await adder.change(async () => {
        const page = await kv.range(range, options);
        const { moves, markers } = await this.#planMoves(page.items, move);
        const result: MoveResult | undefined = moves.length === 0 ? {} : await this.#commit(moves);
        const count = moves.filter((each) => !isMarker(each)).length;
        return result && { ...page, count, markers, expiring: result.expiring };
      });
      move.onMoved(moved.count, moved.expiring);
      await allDone(moved.markers.map(this.deps.remove));
      after = moved.items.at(-1)?.key;
      more = moved.more;
    }
  }

  /** `markers` are those of folders that exist at the destination in any case. They are deleted, so that folders can merge. */
  async #planMoves(items: readonly KeyValue[], move: FolderMove): Promise<{ moves: Move[]; markers: FoundFile[] }> {
    const plan = { moves: [] as Move[], markers: [] as FoundFile[] };
    for (const found of items.map((item) => foundFile(item)!)) {
      move.check?.(found.row.name);
      const newName = move.to + found.row.name.slice(move.from.length);
      const mayGo = isMarker(found) && !newName.startsWith(move.from);
      if (mayGo && (newName === '' || (await this.deps.kv.get(fileKeys.byName(newName))))) plan.markers.push(found);
      else plan.moves.push(moveOf(found, move));
    }
    return plan;
  }

  async #checkFolderMove(move: FolderMove): Promise<void> {
    const { kv, rules } = this.deps;
    const { from, to, signal } = move;
    checkFolder('from', from);
    checkFolder('to', to);
    if (to !== '') await this.#checkDestination(from, to);
    const isMerge = (await kv.range(prefixRange(fileKeys.byName(to)), { limit: 1, keysOnly: true })).items.length > 0;
    let [count, bytes] = [0, 0];
    for await (const items of inBatches(rowsIn(kv, prefixRange(fileKeys.byName(from))), filesMovedPerTxnCountMax)) {
      await yieldTurn(signal);
      const { moves } = await this.#planMoves(items, move);
      if (isMerge) {
        await this.#refuseTaken(moves);
        // A file may take the name of the folder that this move empties.
        const others = moves.filter(({ newName }) => `${newName}/` !== from);
        await allDone(others.map(({ row, newName }) => this.#checkDestination(row.name, newName)));
      }
      count += items.length;
      for (const { row } of moves) bytes += rowCost(row.bytes, row.versions);
    }
    if (count === 0) throw folderNotFound(from);
    await rules.checkQuota(to, bytes, from);
  }

  /**
   * Refuses a name that would keep its folder from being downloaded or snapshotted. This catches mistakes, and is not
   * atomic: an upload may have any name. The folders that the old name is in are not checked.
   */
  async #checkDestination(from: string, to: string): Promise<void> {
    const { kv } = this.deps;
    for (const { 0: component, index } of to.matchAll(/[^/]*\/|[^/]+/g)) {
      const path = to.slice(0, index + component.length);
      const isFolder = path.endsWith('/');
      if (isFolder && `${from}/`.startsWith(path)) continue;
      if (/^\.{0,2}\/?$/.test(component))
        throw new CairnError('invalid_argument', `${JSON.stringify(to)} has an empty, "." or ".." component`);
      const parent = path.slice(0, -1);
      if (isFolder && (await kv.get(fileKeys.byName(parent))) !== undefined)
        throw new CairnError('already_exists', `${JSON.stringify(parent)} is a file, and cannot also be a folder`);
    }
    if ((await kv.range(prefixRange(fileKeys.byName(`${to}/`)), { limit: 1, keysOnly: true })).items.length > 0)
      throw new CairnError(
        'already_exists',
        `${JSON.stringify(to)} is a folder, and cannot also be a file: a destination that ends with "/" moves into it`,
      );
  }

  #rowAfter({ row, newName: name }: Move): FileRow {
    const { rules, clock } = this.deps;
    const rule = rules.keepRuleOf(name);
    const isAtRisk = mayPrune(rule, row.versions) && !keepsAsMuch(rule, rules.keepRuleOf(row.name));
    const [{ version }, { now }] = [row.latest, agreedTime(clock)];
    const renamed = { version, at: nextNameTime(now, timesOfFile(fileInfo(row, row.latest))) };
    return { ...row, name, renamed, moved: isAtRisk ? { version, at: now } : row.moved };
  }

  /** Returns undefined if a file or the counters changed since they were read. */
  async #commit(moves: readonly Move[]): Promise<(MoveResult & { readonly rows: FileRow[] }) | undefined> {
    const { kv, rules, clock } = this.deps;
    const rows = moves.map((move) => this.#rowAfter(move));
    const expiring = await Promise.all(
      rows.map((row) => expiringOfFile(kv, row, rules.keepRuleOf(row.name), agreedTime(clock).now)),
    );
    const operations = moves.flatMap(({ row }, index): Operation[] => [
      ...putsOfFile(rows[index]!),
      { kind: 'delete', range: { start: fileKeys.byName(row.name) } },
    ]);
    // The totals stay the same, but every server validates its list cursors by the revision of the counters.
    const { key, item, counts } = await readCounts(kv, moves[0]!.row.fileId);
    const compares = moves.flatMap((move) => [
      unchanged(move.item.key, move.item),
      absent(fileKeys.byName(move.newName)),
    ]);
    const commit = async () => {
      const { succeeded } = await kv.txn({
        compares: [...compares, unchanged(key, item)],
        success: [...operations, { kind: 'put', key, value: encodeCounts(counts) }],
      });
      if (!succeeded) await this.#refuseTaken(moves);
      return succeeded;
    };
    // Each file may enter other namespaces.
    const chargeFrom = (index: number): Promise<boolean> => {
      const move = moves[index];
      return move
        ? rules.charge(
            move.newName,
            rowCost(move.row.bytes, move.row.versions),
            () => chargeFrom(index + 1),
            move.row.name,
          )
        : commit();
    };
    if (!(await chargeFrom(0))) return undefined;
    for (const { row } of moves) rules.onFreed?.(row.name, rowCost(row.bytes, row.versions));
    return { rows, expiring: expiring.reduce(addExpiring) };
  }

  async #refuseTaken(moves: readonly Move[]): Promise<void> {
    const found = await Promise.all(moves.map(({ newName }) => this.deps.kv.get(fileKeys.byName(newName))));
    const taken = found.map(foundFile).find((file, index) => file && file.row.fileId !== moves[index]!.row.fileId);
    if (taken !== undefined)
      throw new CairnError('already_exists', `the file ${JSON.stringify(taken.row.name)} exists`);
  }
}

function isMarker({ row }: FoundFile): boolean {
  return isFolderMarker(row.name, row.latest.manifest.bytes);
}

function moveOf(found: FoundFile, { from, to }: FolderMove): Move {
  const { name } = found.row;
  const newName = nameInFolder(to, name.slice(from.length));
  // The scan would meet such a file again.
  if (newName.startsWith(from)) {
    const example = `${JSON.stringify(name)} would become ${JSON.stringify(newName)}`;
    throw new CairnError('invalid_argument', `cannot move the folder ${JSON.stringify(from)} into itself: ${example}`);
  }
  return { ...found, newName };
}
