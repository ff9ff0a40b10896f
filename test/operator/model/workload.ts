// The model's workload. Each step draws a call, a caller and a server, or a change of rights or settings, or a fault. It
// passes the outcome to the auditor.

import { inspect } from 'node:util';
import type { ServerProcess } from '../server-process.js';
import { changeSettings, issueToken, randomOperations, revokeToken, setGrant } from './administration.js';
import { Auditor, eventually, type Outcome } from './auditor.js';
import type { Caller } from './caller.js';
import * as calls from './calls.js';
import { type Call, slotsIn } from './calls.js';
import { codeOf, collect } from './connection.js';
import { plainContent } from './contents.js';
import { damage } from './damage.js';
import { entry, tree } from './directories.js';
import { file, OpenSession, tus } from './files.js';
import { lfsObject, pin } from './items.js';
import type { Kind } from './kind.js';
import type { Slot } from './state.js';
import { stream } from './streams.js';
import { blob, values } from './values.js';
import { Watchers } from './watcher.js';
import { namespaces, type World } from './world.js';

/** The more often a kind is listed, the more steps it gets. */
export const kinds: readonly Kind[] = [
  ...new Array<Kind>(6).fill(file),
  tree,
  tree,
  stream,
  stream,
  entry,
  blob,
  pin,
  lfsObject,
  ...values,
];
const auditIntervalSteps = 40;
const recoveryMillisecondsMax = 60_000;
/** A server may end a call while it is paused. */
const pauseMillisecondsMax = 120_000;

type Weighted<T> = readonly (readonly [weight: number, T])[];

export class Workload {
  readonly #auditor: Auditor;

  constructor(private readonly world: World) {
    this.#auditor = new Auditor(world);
  }

  async run(stepsCount: number): Promise<void> {
    const watchers = new Watchers(this.world);
    try {
      await this.#runSteps(stepsCount, watchers);
      await watchers.check();
      if (this.world.servers.length === 1) await watchers.checkRestore();
    } finally {
      await watchers.disconnect();
    }
  }

  async #runSteps(stepsCount: number, watchers: Watchers): Promise<void> {
    const { world } = this;
    const { random } = world;
    const fullAt = random.below(stepsCount);
    for (let step = 1; step <= stepsCount; step++) {
      await watchers.connect();
      await this.#draw<() => Promise<unknown>>([
        [56, () => this.#perform(this.#drawCall())],
        [9, () => this.#race()],
        [22, () => this.#interrupt()],
        [3, () => this.#browse()],
        [6, () => this.#deleteAndRestore()],
        [3, () => setGrant(world, random.pick(world.accounts), random.pick(namespaces), randomOperations(world))],
        [3, () => this.#changeSettings()],
        [3, () => this.#damage()],
        [1, () => this.#collect()],
        [3, () => watchers.disconnect()],
      ])();
      if (step === fullAt) await this.#fillDisk();
      if (step % auditIntervalSteps !== 0) continue;
      await this.#auditor.checkAll(false);
      await watchers.check();
    }
    await this.#collect();
    await this.#auditor.checkAll(true);
  }

  #draw<T>(choices: Weighted<T>): T {
    return this.world.random.pick(choices.flatMap(([weight, choice]) => new Array<T>(weight).fill(choice)));
  }

  #drawSlot(kind = this.world.random.pick(kinds)): Slot {
    const { world } = this;
    const namespace = world.random.pick(namespaces);
    if (kind.nameOf === undefined) return world.random.pick(slotsIn(world, kind, namespace));
    const absent = world.slot(kind, kind.nameOf(namespace, Buffer.from('absent')));
    const stored = [...world.state.keys()].filter((slot) => slot.kind === kind && world.versions(slot).length > 0);
    return world.random.pick([absent, ...stored]);
  }

  #otherFile(slot: Slot): Slot {
    const all = namespaces.flatMap((namespace) => slotsIn(this.world, file, namespace));
    const others = all.filter((other) => other !== slot);
    const free = others.filter((other) => this.world.versions(other).length === 0);
    return this.world.random.pick([...others, ...free, ...free, ...free]);
  }

  /** The calls that find their name when they take effect, so that they can run concurrently. */
  #atomicCalls(slot: Slot): Weighted<() => Call> {
    const { world } = this;
    return [
      [50, () => calls.write(world, slot)],
      [
        slot.kind === blob ? 0 : ['stream', 'item'].includes(slot.kind.family) ? 15 : 6,
        () => calls.remove(world, slot),
      ],
      [slot.kind === file ? 8 : 0, () => calls.rename(world, slot, this.#otherFile(slot))],
    ];
  }

  #drawCall(slot = this.#drawSlot()): Call {
    const { world } = this;
    const [{ kind }, count] = [slot, world.versions(slot).length];
    const when = (holds: boolean, weight: number) => (holds ? weight : 0);
    const isFile = kind === file && count > 0;
    return this.#draw<() => Call>([
      ...this.#atomicCalls(slot),
      [12, () => calls.read(world, slot)],
      [when(kind === entry && count > 0, 80), () => calls.restorePaths(world, slot)],
      [when(kind === blob && count > 0, 15), () => calls.removeBlob(world, slot)],
      [when(kind.family === 'versions' && count > 1, 8), () => calls.prune(world, slot)],
      [when(kind === tree && count > 1, 6), () => calls.removeVersion(world, slot)],
      [when(isFile, 3), () => calls.removeById(world, slot)],
      [when(isFile, 4), () => calls.removeFileVersion(world, slot)],
      [when(isFile, 16), () => calls.copy(world, slot, slot)],
      [when(isFile, 8), () => calls.copy(world, slot, this.#otherFile(slot))],
      [when(isFile, 6), () => calls.renameById(world, slot, this.#otherFile(slot))],
      [when(isFile, 4), () => calls.moveFolder(world, slot.namespace)],
    ])();
  }

  /** Mostly one that has the rights, and preferably may not read. The admin steps in if no other has them. */
  #drawCaller({ needs }: Call): Caller {
    const { world } = this;
    if (world.random.chance(0.2)) return world.random.pick(world.callers);
    const entitled = world.accounts.filter((caller) => needs.every((right) => world.allows(caller, right)));
    const blind = entitled.filter((caller) =>
      needs.some(([, namespace]) => !world.allows(caller, ['read', namespace])),
    );
    return entitled.length > 0 ? world.random.pick([...entitled, ...blind, ...blind]) : world.root;
  }

  async #send(call: Call, caller = this.#drawCaller(call), server = this.#drawServer()): Promise<Outcome> {
    const { world } = this;
    const via = caller.at(server);
    const log = (outcome: string) =>
      world.operator.logStep(`${caller.name} at ${server.name}: ${call.title}: ${outcome}`);
    if (call.has !== undefined) caller.known.add(call.has.fingerprint);
    const wasAllowed = call.needs.every((right) => world.allows(caller, right));
    try {
      const result = await call.send(via);
      // The library's own responses are not recorded.
      via.responses.push(Buffer.from(inspect(result, { depth: 4 })));
      log('ok');
      return { call, caller, wasAllowed, result };
    } catch (error) {
      const cause = error instanceof OpenSession ? error.cause : error;
      via.responses.push(Buffer.from(`${cause}`));
      log(`${codeOf(cause)} (${`${cause}`.trim()})`);
      if (error instanceof OpenSession) await world.admin.http(`DELETE /api/v1/uploads/${error.uploadId}`);
      return { call, caller, wasAllowed, code: codeOf(cause) };
    }
  }

  #drawServer(): ServerProcess {
    return this.world.random.pick(this.world.servers);
  }

  async #perform(call: Call): Promise<void> {
    await this.#auditor.judge([await this.#send(call)]);
  }

  /** A deleted file with several versions is unreadable, and a restore returns all of them. */
  async #deleteAndRestore(): Promise<void> {
    const { world } = this;
    const isSpared = (slot: Slot) => world.versions(slot).filter(({ mayVanish }) => !mayVanish).length > 1;
    const slots = namespaces.flatMap((namespace) => slotsIn(world, file, namespace)).filter(isSpared);
    if (slots.length === 0) return;
    const slot = world.random.pick(slots);
    const versions = world.versions(slot);
    await this.#perform(calls.remove(world, slot));
    if (world.versions(slot).length > 0) return;
    await (world.random.chance(0.3) ? this.#collect() : this.#browse());
    await this.#perform(calls.restoreDeleted(slot, versions));
  }

  /** Several servers do not order the first writes of a key, so both calls for a key go to one. */
  #rivalServer({ slots }: Call, server: ServerProcess): ServerProcess {
    return slots[0]!.kind.family === 'key' ? server : this.#drawServer();
  }

  async #race(): Promise<void> {
    const [slot, server] = [this.#drawSlot(), this.#drawServer()];
    const [first, second] = [this.#draw(this.#atomicCalls(slot))(), this.#draw(this.#atomicCalls(slot))()];
    this.world.operator.logStep('two calls race');
    const sent = [
      this.#send(first, undefined, server),
      this.#send(second, undefined, this.#rivalServer(first, server)),
    ];
    await this.#auditor.judge(await Promise.all(sent));
  }

  /** Holds back a request of a change after its server has admitted it, and does something else meanwhile. */
  async #interrupt(): Promise<void> {
    const { world } = this;
    const { random } = world;
    const [slot, server] = [this.#drawSlot(), this.#drawServer()];
    const call = this.#draw(this.#atomicCalls(slot))();
    const caller = this.#drawCaller(call);
    const rivals: Outcome[] = [];
    // A blob changes no name, so a server does not recheck its writer.
    const mayLoseRights = world.accounts.includes(caller) && slot.kind !== blob;
    const meanwhile = this.#draw<() => Promise<unknown>>([
      [
        3,
        async () =>
          rivals.push(
            await this.#send(this.#draw(this.#atomicCalls(slot))(), undefined, this.#rivalServer(call, server)),
          ),
      ],

      [1, () => this.#collect()],
      [mayLoseRights ? 2 : 0, () => revokeToken(world, caller)],
      [
        mayLoseRights ? 3 : 0,
        () => setGrant(world, caller, random.chance(0.6) ? slot.namespace : random.pick(namespaces), []),
      ],
    ]);
    const grants = new Map(caller.grants);
    const via = caller.at(server);
    const failures: unknown[] = [];
    let [skipsCount, isPaused] = [random.pick([0, 0, 0, 0, 0, 1, 2]), false];
    via.beforeBody = async () => {
      const isDue = skipsCount-- === 0;
      // The requests of a rival can pass through here too.
      if (isPaused) return;
      isPaused = true;
      world.operator.logStep(`${caller.name} pauses in: ${call.title}`);
      try {
        if (rivals.length === 0) await this.#browseSessions(call);
        if (isDue) await meanwhile();
      } catch (error) {
        failures.push(error);
      }
      isPaused = false;
    };
    const outcome = await this.#send(call, caller, server);
    via.beforeBody = undefined;
    await eventually(pauseMillisecondsMax, async () => (isPaused ? 'the pause does not end' : undefined));
    if (failures.length > 0) throw failures[0];
    await this.#auditor.judge([outcome, ...rivals]);
    if (caller.isRevoked) await issueToken(world, caller);
    for (const [namespace, operations] of grants) {
      if (`${caller.grants.get(namespace)}` !== `${operations}`) await setGrant(world, caller, namespace, operations);
    }
  }

  /** Asks for all that describes the files of a namespace. */
  async #browse(): Promise<void> {
    const { world } = this;
    const namespace = world.random.pick(namespaces);
    const fileIds = slotsIn(world, file, namespace).flatMap((slot) => world.versions(slot)[0]?.listed?.fileId ?? []);
    await this.#ask(world.random.pick(world.callers), [
      ...['files', 'deleted-files', 'folders', 'folders/archive'].map(
        (list) => `GET /api/v1/${list}?prefix=${namespace}/`,
      ),
      ...fileIds.flatMap((id) =>
        ['info', 'chunks', 'versions', 'digest'].map((part) => `GET /api/v1/files/${id}/${part}`),
      ),
    ]);
  }

  /** Asks for all that describes the session of a paused write. */
  async #browseSessions({ slots, has }: Call): Promise<void> {
    const { world } = this;
    const [caller, { kind, namespace }] = [world.random.pick([world.anonymous, ...world.accounts]), slots[0]!];
    if (kind !== file || has === undefined) return;
    // A public namespace opens its sessions only to its writers.
    const isPublicWriter = world.settingsOf(namespace).isPublic && caller.hasGrant(['write', namespace]);
    if (isPublicWriter || caller.hasGrant(['read', namespace])) caller.known.add(has.fingerprint);
    const { uploads } = await world.admin.data<{ uploads: { upload_id: string }[] }>('GET /api/v1/uploads');
    for (const { upload_id: id } of uploads) {
      // A writer's lookup by tus would complete the session.
      const lookups = caller.hasGrant(['write', namespace]) ? [] : [`HEAD /api/v1/tus/${id}`];
      await this.#ask(caller, ['GET /api/v1/uploads', `GET /api/v1/uploads/${id}/chunks`, ...lookups]);
    }
  }

  async #ask(caller: Caller, lines: readonly string[]): Promise<void> {
    const via = caller.at(this.#drawServer());
    this.world.operator.logStep(`${caller.name} asks: ${lines[0]}, and more`);
    // An archive breaks off at a damaged file.
    for (const line of lines) await via.http(line, undefined, tus).catch(() => {});
    this.#auditor.checkResponses(caller);
  }

  async #changeSettings(): Promise<void> {
    const { world } = this;
    await changeSettings(world, world.random.pick(namespaces));
    world.state = this.#auditor.allowingEviction(world.state);
  }

  async #collect(): Promise<void> {
    const { world } = this;
    world.operator.logStep('collect garbage');
    await collect((await world.admin.client.retention()).collect({ saveSpace: world.random.chance(0.5) }));
  }

  /** Damages a content, which callers then try to store again under any names. */
  async #damage(): Promise<void> {
    const { world } = this;
    const slot = this.#drawSlot();
    const latest = world.versions(slot).at(-1);
    if (latest === undefined) return;
    await damage(world, latest.content);
    const bytes = latest.content.files.content;
    const content = bytes ? plainContent(bytes) : latest.content;
    for (let attempt = 0; attempt < 3; attempt++) {
      const kind =
        bytes && world.random.chance(0.3) ? world.random.pick([file, blob, pin, lfsObject, ...values]) : slot.kind;
      await this.#perform(calls.write(world, this.#drawSlot(kind), content));
    }
  }

  async #fillDisk(): Promise<void> {
    const { world } = this;
    const server = this.#drawServer();
    world.operator.logStep(`== fill the disk of ${server.name}`);
    await server.disk.fill();
    world.isDiskFull = true;
    for (let step = 0; step < 15; step++) await this.#perform(this.#drawCall());
    server.disk.makeSpace();
    world.operator.logStep('== make space');
    await eventually(recoveryMillisecondsMax, async () => {
      const { status, text } = await world.root.at(server).http('POST /blobs', world.random.bytes(100_000));
      return status === 201 ? undefined : `the disk has space again, but a write gets ${text}`;
    });
    world.isDiskFull = false;
    // An upload that has met a full disk keeps its session, so that it can continue.
    const { uploads } = await world.admin.data<{ uploads: { upload_id: string }[] }>('GET /api/v1/uploads');
    for (const { upload_id } of uploads) await world.admin.send(`DELETE /api/v1/uploads/${upload_id}`);
  }
}
