// Checks the model's invariants after each step:
//   1. What was acknowledged reads back on every route, until something entitled to remove it has done so.
//   2. A refused call changes nothing, and the usage equals a recount. A call is refused only for a reason.
//   3. No response shows a caller content or a digest that it may not read.
// `empty-deployment.ts` has the fourth, and `watcher.ts` the fifth. Concurrent calls pass if some order of them explains their outcomes and the state.

import { setTimeout as sleep } from 'node:timers/promises';
import type { ErrorCode } from '../../../src/base/errors.js';
import type { Caller } from './caller.js';
import type { Call } from './calls.js';
import { type Connection, codeOf } from './connection.js';
import { contentOf } from './contents.js';
import type { Listed } from './kind.js';
import {
  changed,
  keyBytes,
  mapVersions,
  namedBytes,
  type Slot,
  type State,
  type Versions,
  versionsIn,
} from './state.js';
import { namespaces, type World } from './world.js';

export interface Outcome {
  readonly call: Call;
  readonly caller: Caller;
  /** Whether the caller had the rights when it began. */
  readonly wasAllowed: boolean;
  /** Undefined if the call has succeeded. */
  readonly code?: ErrorCode;
  readonly result?: unknown;
}

/** A version as the admin finds it. */
interface Found {
  readonly listed?: Listed;
  /** Undefined if the read has failed. */
  readonly fingerprint: string | undefined;
  readonly failure?: string;
}

/** A server hides from some callers whether a name exists. */
const denials: readonly ErrorCode[] = ['permission_denied', 'unauthenticated', 'not_found'];
/** How long a deployment may take to show a state, if a server follows another or prunes meanwhile. */
const settleMillisecondsMax = 10_000;
/** What a quota may count for a call beyond its content. */
const overheadBytesMax = 8192;

export class Auditor {
  /** By the digest of a manifest or tree. */
  readonly #fingerprints = new Map<string, string>();

  constructor(private readonly world: World) {}

  /** Takes the outcomes of one call, or of two concurrent ones. */
  async judge(outcomes: readonly Outcome[]): Promise<void> {
    const { world } = this;
    const calls = outcomes.map(({ call }) => call);
    const orders = outcomes.length === 1 ? [outcomes] : [outcomes, outcomes.toReversed()];
    const start = this.allowingEviction(world.state, calls);
    const step = (before: State[], outcome: Outcome) => {
      const after = before.flatMap((state) => this.#after(state, outcome, calls));
      // A caller may also know what it could read between two calls.
      for (const state of after) world.updateKnowledge(state);
      return after;
    };
    const states = orders.flatMap((order) => order.reduce(step, [start]));
    const slots = [...new Set(calls.flatMap((call) => call.slots))];
    if (states.length === 0) throw new Error(`nothing explains this outcome in the state\n${describe(start, slots)}`);
    const before = world.state;
    await this.#adopt(states, slots, false);
    this.#checkQuotas(before);
    for (const { caller } of outcomes) this.checkResponses(caller);
  }

  /** Checks all names, and the usage. With `readsAll`, it reads each version on some route. */
  async checkAll(readsAll: boolean): Promise<void> {
    const { world } = this;
    await this.#adopt([world.state], [...world.state.keys()], readsAll);
    const { uploads } = await world.admin.data<{ uploads: unknown[] }>('GET /api/v1/uploads');
    if (uploads.length > 0) throw new Error(`a call has left its session: ${JSON.stringify(uploads)}`);
    await eventually(settleMillisecondsMax, async () => {
      for (const { namespace, namedBytes: usage } of await (await world.admin.client.access()).namespaces()) {
        if (usage === undefined || usage === namedBytes(world.state, namespace)) continue;
        const slots = [...world.state.keys()].filter((slot) => slot.namespace === namespace);
        const complaint = `${namespace} uses ${usage} bytes, but a recount has ${namedBytes(world.state, namespace)}`;
        await this.#adopt([world.state], slots, false);
        return complaint;
      }
      return undefined;
    });
  }

  checkResponses(caller: Caller): void {
    const { world } = this;
    world.root.takeResponses();
    for (const response of caller.takeResponses()) {
      const revealed = world.secrets.revealedBy(response, caller.known);
      if (revealed === undefined) continue;
      throw new Error(
        `${caller.name} may not read ${revealed}, but got ${JSON.stringify(`${response.subarray(0, 1500)}`)}`,
      );
    }
  }

  /** A quota may evict the keys of a namespace that is nearly full, or that these calls can fill. */
  allowingEviction(state: State, calls: readonly Call[] = []): State {
    const crowded = namespaces.filter((namespace) => this.#isCrowded(state, namespace, calls, true));
    return mapVersions(state, (version, { kind, namespace }) =>
      kind.family === 'key' && crowded.includes(namespace) ? { ...version, mayVanish: true } : version,
    );
  }

  #isCrowded(state: State, namespace: string, calls: readonly Call[], countsKeys: boolean): boolean {
    const { quotaBytes } = this.world.settingsOf(namespace);
    // A move may take along what a concurrent call has added elsewhere.
    const asked = calls.some(({ adds }) => adds?.namespace === namespace) ? calls : [];
    const bytes = asked.reduce(
      (sum, { adds }) => sum + (adds?.bytes ?? 0) + overheadBytesMax,
      namedBytes(state, namespace),
    );
    return quotaBytes > 0 && (countsKeys ? bytes + keyBytes(state, namespace) > 0.85 * quotaBytes : bytes > quotaBytes);
  }

  /** The states that can follow the outcome. */
  #after(state: State, { call, caller, wasAllowed, code, result }: Outcome, calls: readonly Call[]): State[] {
    const { world } = this;
    const isAllowed = call.needs.every((right) => world.allows(caller, right));
    const effects = () => call.effects(state, result).map((each) => this.allowingEviction(each));
    const isNeedless =
      call.negotiates && world.allows(caller, ['read', '']) && versionsIn(state, call.slots[0]!).length > 0;
    if (code === undefined) return isAllowed ? effects() : isNeedless ? [state] : [];
    const unfinished = [state, ...((wasAllowed && call.remains?.(state)) || [])];
    if (denials.includes(code) && !isAllowed) return unfinished;
    if (calls.length > 1 && call.raceRefusals?.includes(code)) return unfinished;
    if (call.refusals(state).includes(code)) return [state];
    const isKey = call.slots[0]!.kind.family === 'key';
    const isCrowded = call.adds !== undefined && this.#isCrowded(world.state, call.adds.namespace, calls, isKey);
    if (code === 'no_space' && (isCrowded || (world.isDiskFull && world.servers.length === 1))) return unfinished;
    // These failures do not say whether the call has taken effect.
    const isExcused = call.meetsDamage || (world.isDiskFull && call.needs.some(([operation]) => operation !== 'read'));
    return isExcused ? [...unfinished, ...(isAllowed ? effects() : [])] : [];
  }

  /** On one server, only the versions that a keep rule spares or removes let a namespace grow beyond its quota. */
  #checkQuotas(before: State): void {
    const { world } = this;
    for (const namespace of world.servers.length === 1 ? namespaces : []) {
      const { quotaBytes, keepLast } = world.settingsOf(namespace);
      const bytes = namedBytes(world.state, namespace);
      const isExact =
        keepLast === 0 && ![...before.values()].flat().some(({ mayVanish, listed }) => mayVanish && listed);
      if (isExact && quotaBytes > 0 && bytes > quotaBytes && bytes > namedBytes(before, namespace)) {
        throw new Error(`${namespace} has grown to ${bytes} bytes, beyond its quota of ${quotaBytes}`);
      }
    }
  }

  /** Reads the slots, and continues with the first of the states that explains them. */
  async #adopt(states: readonly State[], slots: readonly Slot[], readsAll: boolean): Promise<void> {
    const { world } = this;
    // The other servers learn of a changed key a little later.
    const lags = world.servers.length > 1 && slots.some(({ kind }) => kind.family === 'key');
    for (const server of lags && slots.length <= 2 ? world.servers : [world.random.pick(world.servers)]) {
      await eventually(lags ? settleMillisecondsMax : 0, async () => {
        const found = new Map<Slot, Found[]>();
        for (const slot of slots) found.set(slot, await this.#find(world.root.at(server), slot, readsAll));
        const explained = states.map((state) => explain(state, found)).find((state) => state !== undefined);
        if (explained !== undefined) return void this.#continueWith(explained, slots);
        const wrong = slots.filter((slot) => states.length > 1 || !explain(states[0]!, [[slot, found.get(slot)!]]));
        const seen = wrong.map((slot) => `  ${slot.name}: ${JSON.stringify(found.get(slot))}`).join('\n');
        return `${server.name} has\n${seen}\nbut should have\n${states.map((state) => describe(state, wrong)).join('\nor\n')}`;
      });
    }
  }

  #continueWith(state: State, slots: readonly Slot[]): void {
    this.world.state = state;
    for (const { listed, content } of slots.flatMap((slot) => versionsIn(state, slot))) {
      if (listed !== undefined) this.world.secrets.addDigest(listed.digest, content);
    }
  }

  async #find(via: Connection, { kind, name }: Slot, readsAll: boolean): Promise<Found[]> {
    const read = async (listed?: Listed): Promise<Found[]> => {
      const [routeName, route] = this.world.random.pick(Object.entries(kind.reads));
      try {
        const { fingerprint } = contentOf(await route(via, name, listed));
        if (listed !== undefined) this.#fingerprints.set(listed.digest, fingerprint);
        return [{ fingerprint, ...(listed && { listed }) }];
      } catch (error) {
        const isGone = listed
          ? !(await list()).some(({ number }) => number === listed.number)
          : codeOf(error) === 'not_found';
        return isGone ? [] : [{ fingerprint: undefined, failure: `${routeName}: ${error}`, ...(listed && { listed }) }];
      }
    };
    const list = () =>
      kind.list!(via, name).catch((error) => (codeOf(error) === 'not_found' ? [] : Promise.reject(error)));
    if (kind.family !== 'versions') return read();
    const [all, found] = [await list(), [] as Found[]];
    for (const listed of all) {
      const fingerprint = readsAll || listed === all.at(-1) ? undefined : this.#fingerprints.get(listed.digest);
      found.push(...(fingerprint === undefined ? await read(listed) : [{ listed, fingerprint }]));
    }
    return found;
  }
}

/** The state with what was found, or undefined if it does not allow that. */
function explain(state: State, found: Iterable<readonly [Slot, readonly Found[]]>): State | undefined {
  let result = state;
  for (const [slot, all] of found) {
    const versions = versionsIn(state, slot);
    if (slot.kind.family === 'versions') {
      const matched = match(versions, all);
      if (matched === undefined) return undefined;
      result = changed(result, slot, matched);
      continue;
    }
    // A damaged value counts as missing, and returns with its blob. A deleted blob or item may have returned as a part of something else.
    const isExcused =
      all.length === 0 ? versions[0]?.mayBeDamaged : slot.kind.nameOf !== undefined && versions.length === 0;
    if (!isExcused && match(versions, all) === undefined) return undefined;
  }
  return result;
}

/** Pairs the versions with the found ones in order. Only those that may vanish can be left out. */
function match([version, ...later]: Versions, found: readonly Found[]): Versions | undefined {
  if (version === undefined) return found.length === 0 ? [] : undefined;
  const [first, ...others] = found;
  const isSame =
    first !== undefined &&
    (version.listed === undefined || version.listed.number === first.listed?.number) &&
    (first.fingerprint === undefined ? version.mayBeDamaged : first.fingerprint === version.content.fingerprint);
  const rest = isSame ? match(later, others) : undefined;
  if (rest !== undefined) return [{ ...version, listed: version.listed ?? first!.listed }, ...rest];
  return version.mayVanish ? match(later, found) : undefined;
}

function describe(state: State, slots: readonly Slot[]): string {
  const lines = slots.map((slot) => {
    const versions = versionsIn(state, slot).map(({ content, listed, ...marks }) =>
      [
        listed?.number ?? 'new',
        content.fingerprint,
        ...Object.entries(marks).flatMap(([mark, is]) => (is ? mark : [])),
      ].join(' '),
    );
    return `  the ${slot.kind.name} ${slot.name}: ${versions.join(', ')}`;
  });
  return lines.join('\n');
}

/** Repeats the check until it has no complaint. Throws the last one after that time. */
export async function eventually(milliseconds: number, check: () => Promise<string | undefined>): Promise<void> {
  const deadline = performance.now() + milliseconds;
  for (let pause = 5; ; pause = Math.min(500, 2 * pause)) {
    const complaint = await check();
    if (complaint === undefined) return;
    if (performance.now() >= deadline) throw new Error(complaint);
    await sleep(pause);
  }
}
