// One seed of the model: two or three people share a named tree. They edit, sync and check out, by the command and the libraries,
// while the server refuses syncs, commands are killed, and keep rules and GC run. They also check out tags and digests, rename
// and copy their directories, use one path for several disks, and use one directory from two homes. On disks that ignore case,
// they also change the case of names, which the rules disregard. After each command:
//
// 1. Unless it had `--force` or `--delete`, it has destroyed no local bytes that no version has ever had.
// 2. A sync has changed nothing in its directory. If it succeeded, its version has exactly the directory's content.
// 3. A checkout that succeeded has left all of its version in the directory, and nothing else of earlier ones.
// 4. An update has kept every local change. If it succeeded, it has applied every other change, and no path had two.
// 5. Unless it had `--replace`, a sync of a checkout has changed only paths that its owner had changed, and fails while there is a
//    conflict. So does any sync with `--if-unmoved`. Any other whole sync has dropped no edit, unless it had `--if-version`.
// 6. A sync with `--into` has changed nothing outside its folder.

import { type ChildProcessWithoutNullStreams, spawn } from 'node:child_process';
import { join } from 'node:path';
import { expect, vi } from 'vitest';
import { formatHash } from '../../../src/base/digest.js';
import { errorCode } from '../../../src/base/errors.js';
import { connect } from '../../../src/client/client.js';
import type { DirectoryOptions } from '../../clients/transfer-clients.js';
import type { Teams } from '../../support/access/teams.js';
import { all } from '../../support/content/trees.js';
import { startPausingProxy } from '../../support/network/pausing-proxy.js';
import { finished, runCairn, spawnCairn } from '../../support/processes/cairn-process.js';
import type { SeededRandom } from '../../support/simulation/random.js';
import type { VersionLedger } from './version-ledger.js';
import { type Contents, differing, WorkingCopy } from './working-copy.js';

const stepsCount = 40;
/** A sync has about this many turns. A mishap at a later turn does not happen. */
const turnsCountMax = 10;

const refusals = ['race', 'quota', 'write-once', 'rights'] as const;
type Mishap = (typeof refusals)[number] | 'kill' | 'gc';

/** One call, as a command line and for the libraries. */
interface Call {
  readonly args: readonly string[];
  /** Returns the version. */
  inLibrary(client: ReturnType<typeof connect>): Promise<number | undefined>;
  /** Absent if Go and Python have no such call. */
  readonly inProgram?: { readonly tree: string; readonly options: DirectoryOptions } | undefined;
}

interface Outcome {
  readonly isSuccess: boolean;
  /** The library's error, or the command's standard error. */
  readonly said: string;
  /** The version that the library returns, or that the command prints. */
  readonly version?: number | undefined;
}

export interface ModelDeps {
  readonly teams: Teams;
  readonly ledger: VersionLedger;
  readonly directory: string;
  readonly random: SeededRandom;
  /** The other clients, from `sdkPrograms`. */
  readonly programs?: readonly { readonly client: string; readonly command: readonly string[] }[] | undefined;
  /** If set, the working copies are below it, on a disk that ignores case. */
  readonly foldingDirectory?: string | undefined;
  /** Called with the kind of each event that happens, so that a test can check its coverage. */
  onEvent(kind: string): void;
}

export async function runSharedDataSet(deps: ModelDeps): Promise<void> {
  const account = `team-${deps.random.seed}`;
  const grants = [account, 'elsewhere'].map((namespace) => ({ namespace, operations: ['read', 'write'] }));
  const member = await deps.teams.add(account, [], grants);
  await new SharedDataSet(deps, account, member.token!).run();
}

class SharedDataSet {
  readonly #name: string;
  readonly #directory: string;
  readonly #copies: readonly WorkingCopy[];
  readonly #steps: string[] = [];
  /** The latest version that is known to be an edit. */
  #lastEdit = 0;
  #movesCount = 0;

  constructor(
    private readonly deps: ModelDeps,
    /** Also the name of the team's account. */
    private readonly namespace: string,
    private readonly token: string,
  ) {
    this.#name = `${namespace}/data`;
    this.#directory = join(deps.foldingDirectory ?? deps.directory, namespace);
    const people = ['ann', 'bob', 'cy'].slice(0, deps.random.between(2, 3));
    this.#copies = people.map((person) => {
      const folder = person !== 'ann' && deps.random.chance(0.4) ? 'train' : '';
      return new WorkingCopy(join(this.#directory, person), folder);
    });
  }

  async run(): Promise<void> {
    const { random } = this.deps;
    try {
      if (random.chance(0.5)) await this.#setNamespace('--keep-last', `${random.between(1, 2)}`);
      for (let step = 0; step < stepsCount; step++) await this.#step(random.pick(this.#copies));
    } catch (cause) {
      throw new Error(`${cause}\nafter these steps:\n${this.#steps.slice(-12).join('\n')}`);
    }
  }

  async #step(copy: WorkingCopy): Promise<void> {
    const { random } = this.deps;
    if (random.chance(0.15)) this.#move(copy);
    if (random.chance(0.15)) {
      const home = random.pick(['one', 'two']);
      this.#steps.push(`in home ${home}`);
      vi.stubEnv('XDG_CACHE_HOME', join(this.deps.directory, `cache-${home}`));
    }
    if (random.chance(0.07)) return this.#checkout(copy, undefined, random.pick(['tag', 'digest'] as const));
    const kind = random.below(10);
    if (kind < 6) for (let count = random.between(1, 3); count > 0; count--) this.#edit(copy);
    if (kind < 2) return;
    if (kind < 6) {
      const mishap = random.chance(0.7) ? random.pick([...refusals, 'race', 'kill', 'gc'] as const) : undefined;
      // The guide's advice to the person whose sync has failed.
      if (!(await this.#sync(copy, mishap)) && random.chance(0.7)) await this.#fetch(copy);
    } else if (kind < 9) await this.#fetch(copy, random.pick([undefined, undefined, 'kill', 'gc', 'race'] as const));
    else await this.#collect();
  }

  /** Two disks that change places are like two machines that share a home. */
  #move(copy: WorkingCopy): void {
    const { random, onEvent } = this.deps;
    const [how, from] = [random.pick(['renamed', 'copied', 'swapped'] as const), copy.path];
    copy.move(join(this.#directory, `moved-${++this.#movesCount}`), how === 'copied');
    if (how === 'swapped') {
      const other = this.#copies.find((each) => each !== copy)!;
      const { path } = other;
      other.move(from, false);
      copy.move(path, false);
    }
    this.#steps.push(`${from} is ${how}, and now ${copy.path}`);
    onEvent(how);
  }

  #edit(copy: WorkingCopy): void {
    const { random, foldingDirectory, onEvent } = this.deps;
    const done = (foldingDirectory && random.chance(0.4) && copy.respell(random)) || copy.edit(random);
    this.#steps.push(`${copy.path}: ${done}`);
    onEvent(done.split(' ')[0]!);
  }

  async #sync(copy: WorkingCopy, mishap?: Mishap): Promise<boolean> {
    const { random, ledger } = this.deps;
    const name = this.#name;
    // Half of the people who are behind take the latest number, as the guide says after a checkout.
    const base = random.chance(0.5) ? copy.version : await this.#latest();
    const [ifUnmoved, replace] = [random.chance(0.15), random.chance(0.1)];
    const expectedVersion = !ifUnmoved && random.chance(mishap === 'race' ? 0.5 : 0.2) ? base : undefined;
    const into = copy.folder || undefined;
    const condition = [
      ...(expectedVersion === undefined ? [] : ['--if-version', `${expectedVersion}`]),
      ...(ifUnmoved ? ['--if-unmoved'] : []),
      ...(replace ? ['--replace'] : []),
      ...(into ? ['--into', into] : []),
    ];
    const latest = await this.#latest();
    const before = copy.contents();
    const { isSuccess, version } = await this.#call(copy, mishap, {
      args: ['sync', copy.path, '--name', name, ...condition],
      inLibrary: async (client) =>
        (await client.sync(copy.path, { name, expectedVersion, ifUnmoved, replace, into })).version,
      inProgram: ifUnmoved ? undefined : { tree: name, options: { expectedVersion, replace } },
    });
    expect(copy.contents(), 'the directory after a sync').toEqual(before);
    const isGuarded = ifUnmoved || (copy.origin === 'checkout' && !replace);
    if (replace) this.#lastEdit = 0;
    // It may have stored its version, and recorded that.
    if (mishap === 'kill' && !isSuccess)
      Object.assign(copy, { origin: isGuarded ? copy.origin : undefined, base: undefined });
    if (!isSuccess) return false;
    const [stored, replaced] = [ledger.version(name, version!)!, ledger.version(name, version! - 1) ?? new Map()];
    expect(copy.partOf(stored), 'the version of a sync').toEqual(before);
    if (isGuarded && copy.hasConflict) {
      // The other side may have taken its change back since.
      const [then, now] = [ledger.version(name, copy.version), version! > latest ? replaced : stored];
      const mine = [...(copy.touched ?? before.keys())];
      const changed = differing(copy.partOf(then), copy.partOf(now));
      expect(
        changed.some((a) => mine.some((b) => overlap(a, b))),
        'the end of a conflict has a cause',
      ).toBe(true);
    }
    // Otherwise the sync has added no version, or a rival's version may be the one that it has printed.
    if (version! > latest && mishap !== 'race') {
      const outside = differing(replaced, stored).filter((path) => into && !path.startsWith(`${into}/`));
      expect(outside, 'changes outside the folder').toEqual([]);
      const undone = differing(copy.partOf(replaced), before).filter((path) => copy.touched?.has(path) === false);
      if (isGuarded) expect(undone, 'changes of others that a sync has undone').toEqual([]);
      const seen = copy.origin === 'sync' ? copy.version : copy.origin === 'other' && !copy.folder ? 0 : Infinity;
      if (!isGuarded && !into && expectedVersion === undefined && !replace)
        expect(this.#lastEdit, 'an edit that a sync has dropped').toBeLessThanOrEqual(seen);
      if (isGuarded || into) this.#lastEdit = version!;
    }
    if (copy.origin !== 'sync' && copy.origin !== 'checkout') {
      // The checkout of a tag keeps its base.
      Object.assign(copy, { version, origin: undefined, base: undefined, touched: undefined, hasConflict: false });
      return true;
    }
    Object.assign(copy, { version, base: before, touched: new Set(), hasConflict: false, hasLeftovers: false });
    return true;
  }

  #fetch(copy: WorkingCopy, mishap?: Mishap): Promise<void> {
    return this.deps.random.chance(copy.version === 0 ? 0.3 : 0.7)
      ? this.#update(copy, mishap)
      : this.#checkout(copy, mishap);
  }

  async #update(copy: WorkingCopy, mishap?: Mishap): Promise<void> {
    const { random, ledger, onEvent } = this.deps;
    const latest = await this.#latest();
    const version = random.chance(0.8) ? latest : random.between(Math.min(1, latest), latest);
    const reference = `${this.#name}@${version}`;
    const side = copy.hasConflict && random.chance(0.6) ? random.pick(['mine', 'theirs'] as const) : undefined;
    const path = copy.version === 0 ? copy.folder || undefined : undefined;
    const before = copy.contents();
    // An update fills an empty directory.
    const base = before.size === 0 ? undefined : copy.base;
    const { isSuccess, said } = await this.#call(copy, mishap, {
      args: [
        'checkout',
        reference,
        copy.path,
        '--update',
        ...(side ? [`--${side}`, '.'] : []),
        ...(path ? ['--path', path] : []),
      ],
      inLibrary: async (client) =>
        (await client.checkout(reference, copy.path, { update: true, path, ...(side && { [side]: ['.'] }) })).version,
    });
    const [after, theirs] = [copy.contents(), copy.partOf(ledger.version(this.#name, version))];
    const hasConflict = said.includes('both sides');
    onEvent(`update ${isSuccess ? (side ?? 'succeeds') : hasConflict ? 'conflicts' : 'fails'}`);
    if (side !== 'theirs') {
      const lost = missingFrom(after, before).filter((each) => !ledger.hasHad(before.get(each)!));
      expect(lost, 'destroyed files that no version has had').toEqual([]);
    }
    if (side !== undefined) expect(hasConflict, 'a conflict after it was settled').toBe(false);
    if (base !== undefined) {
      const [mine, others] = [differing(base, before), differing(base, theirs)];
      expect(
        differing(before, after).filter((each) => mine.includes(each)),
        'local changes that are lost',
      ).toEqual([]);
      const missed = differing(after, theirs).filter((each) => others.includes(each));
      if (isSuccess) expect(missed, 'changes of others that are lost').toEqual([]);
      const directories = [...copy.partOf(ledger.emptyDirectories(this.#name, version)).keys()];
      const meets = (a: string) =>
        others.some((b) => overlap(a, b)) || directories.some((b) => `${b}/`.startsWith(`${a}/`));
      if (hasConflict) expect(mine.some(meets), 'a conflict has a cause').toBe(true);
      expect(said, 'the refusal of an update').not.toContain('cannot tell');
    }
    // To keep one's file in place of their directory, or the reverse, is to remove their entries.
    for (const displaced of side === 'mine' ? theirs.keys() : []) {
      const isInTheWay = (own: string) => own.startsWith(`${displaced}/`) || displaced.startsWith(`${own}/`);
      if ([...after.keys()].some((own) => copy.touched?.has(own) && isInTheWay(own))) copy.touched?.add(displaced);
    }
    if (copy.origin !== 'checkout') copy.origin = isSuccess || hasConflict ? 'checkout' : undefined;
    if (isSuccess) Object.assign(copy, { version, base: theirs, hasConflict: false, hasLeftovers: false });
    else if (hasConflict) Object.assign(copy, { version, base: undefined, hasConflict });
    else if (mishap !== undefined) Object.assign(copy, { base: undefined, hasConflict: false });
  }

  async #checkout(copy: WorkingCopy, mishap?: Mishap, as?: 'tag' | 'digest'): Promise<void> {
    const { random, ledger } = this.deps;
    const latest = await this.#latest();
    const version = random.chance(0.8) ? latest : random.between(Math.min(1, latest), latest);
    const reference = await this.#referenceTo(version, as);
    if (reference === undefined) return;
    const flags = { force: random.chance(0.1), delete: random.chance(0.1), path: copy.folder || undefined };
    const before = copy.contents();
    const { isSuccess } = await this.#call(copy, mishap, {
      args: [
        'checkout',
        reference,
        copy.path,
        ...(flags.path ? ['--path', flags.path] : []),
        ...(flags.force ? ['--force'] : []),
        ...(flags.delete ? ['--delete'] : []),
      ],
      inLibrary: (client) => client.checkout(reference, copy.path, flags).then(() => version),
      inProgram: { tree: reference, options: flags },
    });
    const after = copy.contents();
    if (!flags.force && !flags.delete) {
      const lost = missingFrom(after, before).filter((path) => !ledger.hasHad(before.get(path)!));
      expect(lost, 'destroyed files that no version has had').toEqual([]);
    }
    const wanted = copy.partOf(ledger.version(this.#name, version));
    const isClean = isSuccess && differing(after, wanted).length === 0;
    Object.assign(copy, { base: isClean ? wanted : undefined, hasConflict: false });
    copy.hasLeftovers ||= as !== undefined;
    if (as !== undefined) copy.origin = isSuccess ? 'other' : undefined;
    else if (copy.origin !== 'checkout') copy.origin = isSuccess ? 'checkout' : undefined;
    if (!isSuccess) return;
    expect(missingFrom(after, wanted), 'files that a checkout lacks').toEqual([]);
    const stale = missingFrom(wanted, after).filter((path) => copy.touched?.has(path) === false);
    if (!copy.hasLeftovers) expect(stale, 'files of an earlier version').toEqual([]);
    copy.version = version;
  }

  /** Undefined if the version has no tag or digest, because it does not exist. */
  async #referenceTo(version: number, as: 'tag' | 'digest' | undefined): Promise<string | undefined> {
    const own = `${this.#name}@${version}`;
    if (as === undefined) return own;
    const names = await this.deps.teams.root.client.namedTrees();
    const found = await names.find(own).catch(() => undefined);
    if (found === undefined) return undefined;
    // The tag also keeps the tree for the checkout by digest.
    const tag = await names.set(`${this.#name}-${version}`, found.tree);
    this.deps.onEvent(as);
    return as === 'tag' ? tag.name : formatHash(found.tree);
  }

  /** Makes the call through a proxy, which lets the mishap happen at a random turn. */
  async #call(copy: WorkingCopy, mishap: Mishap | undefined, { args, inLibrary, inProgram }: Call): Promise<Outcome> {
    const { random, teams, ledger, programs, onEvent } = this.deps;
    const program = programs && inProgram && random.chance(0.5) ? random.pick(programs) : undefined;
    const [turn, usesLibrary] = [random.between(1, turnsCountMax), mishap !== 'kill' && random.chance(0.5)];
    let kill = () => {};
    let hasHappened = false;
    const proxy = await startPausingProxy(teams.url, turn, async () => {
      if (mishap === undefined) return;
      hasHappened = true;
      this.#steps.push(`  ${mishap} at turn ${turn}`);
      if (mishap === 'kill') kill();
      else await this.#cause(mishap, copy);
    });
    this.#steps.push(`${program?.client ?? (usesLibrary ? 'library' : 'cairn')} ${args.join(' ')}`);
    const killable = (child: ChildProcessWithoutNullStreams) => {
      kill = () => void child.kill('SIGKILL');
      return finished(child);
    };
    let outcome: Outcome;
    if (program !== undefined) {
      const target = JSON.stringify({ url: proxy.url, token: this.token, ...inProgram!.options });
      const [path, ...start] = program.command;
      const step = [args[0]!, `${inProgram!.tree}#${copy.folder}`, copy.path];
      const { code, stdout, stderr } = await killable(spawn(path!, [...start, target, ...step]));
      outcome = { isSuccess: code === 0, said: stderr, version: Number(stdout) };
      if (code === 0) onEvent(`${program.client} ${args[0]}`);
    } else if (usesLibrary) {
      const client = connect(proxy.url, { token: this.token });
      outcome = await inLibrary(client).then((version) => ({ isSuccess: true, said: '', version }), failureOf);
      client.close();
    } else {
      const options = { server: proxy.url, env: { CAIRN_TOKEN: this.token } };
      const { code, stderr } = await (mishap === 'kill'
        ? killable(spawnCairn(args, options))
        : runCairn(args, options));
      outcome = { isSuccess: code === 0, said: stderr, version: Number(/ as .*@(\d+)/.exec(stderr)?.[1]) };
    }
    await proxy.close();
    expect(outcome.said, 'a crash').not.toMatch(/Traceback|panic:|fatal error:|internal:/);
    await ledger.settled();
    if (hasHappened) await this.#undo(mishap!);
    this.#steps.push(`  ${outcome.isSuccess ? 'succeeds' : 'fails'}`);
    onEvent(`${args[0]} ${outcome.isSuccess ? 'succeeds' : 'fails'}${hasHappened ? ` after ${mishap}` : ''}`);
    return outcome;
  }

  async #cause(mishap: Exclude<Mishap, 'kill'>, copy: WorkingCopy): Promise<void> {
    if (mishap === 'gc') await this.#collect();
    else if (mishap === 'quota') await this.#setNamespace('--quota', '1KiB');
    else if (mishap === 'write-once') await this.#setNamespace('--write-once');
    else if (mishap === 'rights') await this.#grant(['read']);
    else {
      const rival = this.#copies.find((other) => other !== copy)!;
      this.#edit(rival);
      await this.#sync(rival);
    }
  }

  async #undo(mishap: Mishap): Promise<void> {
    if (mishap === 'quota') await this.#setNamespace('--no-quota');
    else if (mishap === 'write-once') await this.#setNamespace('--no-write-once');
    else if (mishap === 'rights') await this.#grant(['read', 'write']);
  }

  async #setNamespace(...flags: string[]): Promise<void> {
    const { url, root } = this.deps.teams;
    const options = { server: url, env: { CAIRN_TOKEN: root.token! } };
    const { code, stderr } = await runCairn(['namespace', 'set', this.namespace, ...flags, '--yes'], options);
    expect(code, stderr).toBe(0);
  }

  async #grant(operations: readonly string[]): Promise<void> {
    const accounts = await this.deps.teams.root.client.accounts();
    await accounts.setGrant(this.namespace, { namespace: this.namespace, operations });
  }

  async #collect(): Promise<void> {
    this.#steps.push('gc');
    await all((await this.deps.teams.root.client.retention()).collect());
  }

  /** 0 if the name does not exist yet. */
  async #latest(): Promise<number> {
    const names = await this.deps.teams.root.client.namedTrees();
    return names.find(this.#name).then(
      ({ version }) => version,
      (error: unknown) => (errorCode(error) === 'not_found' ? 0 : Promise.reject(error)),
    );
  }
}

/** The paths of `wanted` at which `found` has something else, or nothing. */
function missingFrom(found: Contents, wanted: Contents): string[] {
  return [...wanted].filter(([path, content]) => found.get(path) !== content).map(([path]) => path);
}

/** Whether the paths are equal, or one is below the other. */
function overlap(a: string, b: string): boolean {
  return `${a}/`.startsWith(`${b}/`) || b.startsWith(`${a}/`);
}

function failureOf(error: unknown): Outcome {
  if (errorCode(error) === 'internal') throw error;
  return { isSuccess: false, said: String(error) };
}
