// The model's fifth invariant: a program that follows the events of files, and lists them again only when a watch tells it to,
// has the same names as a listing. Each caller with credentials has such a watcher.

import type { ServerEvent } from '../../../src/client/services/event-client.js';
import { EventService } from '../../../src/gen/cairn/v1/event_service_pb.js';
import { messages } from '../../support/access/named-operations.js';
import { eventually } from './auditor.js';
import type { Caller } from './caller.js';
import { type Connection, codeOf, collect } from './connection.js';
import { namespaces, type World } from './world.js';

/** A server rechecks the rights of a running call every ten seconds. */
const followMillisecondsMax = 60_000;

/** The name and the latest version of each file, by its id. */
type Names = Map<string, string>;

async function listNames(via: Connection): Promise<Names> {
  const files = (await collect((await via.files()).listPages())).flat();
  return new Map(files.map(({ file_id, file_name, version }) => [file_id, `${file_name}@${version}`]));
}

const describeNames = (names: Names) => [...names].sort().join(' ');

class Watcher {
  #names: Names = new Map();
  #last: ServerEvent | undefined;
  #watch: { readonly ending: AbortController; readonly ended: Promise<void> } | undefined;

  constructor(
    private readonly world: World,
    private readonly caller: Caller,
  ) {}

  /** Unless it is watching, it resumes on any server. A caller that may read nothing stays disconnected. */
  async connect(): Promise<void> {
    if (this.#watch !== undefined || !this.#mayRead()) return;
    const [ending, started] = [new AbortController(), Promise.withResolvers<void>()];
    const ended = this.#follow(ending.signal, () => started.resolve())
      .catch((error) => {
        this.world.operator.logStep(`the watch of ${this.caller.name} ends: ${codeOf(error)}`);
        if (codeOf(error) === 'out_of_range') this.#last = undefined;
      })
      .finally(() => {
        this.#watch = undefined;
      });
    this.#watch = { ending, ended };
    await Promise.race([started.promise, ended]);
  }

  async disconnect(): Promise<void> {
    this.#watch?.ending.abort();
    await this.#watch?.ended;
  }

  async findDifference(): Promise<string | undefined> {
    if (!this.#mayRead()) return undefined;
    const [listed, watched] = [describeNames(await listNames(this.#anyServer())), describeNames(this.#names)];
    return listed === watched ? undefined : `${this.caller.name} lists\n${listed}\nbut its watch says\n${watched}`;
  }

  async #follow(signal: AbortSignal, onStarted: () => void): Promise<void> {
    const [via, last] = [this.#anyServer(), this.#last];
    const onStart = async () => {
      if (last === undefined) this.#names = await listNames(via);
      onStarted();
    };
    const options = { kinds: ['file'], after: last?.id, resumeTag: last?.resumeTag, onStart, signal } as const;
    for await (const event of (await via.client.events()).watch(options)) {
      if (event.kind !== 'file') continue;
      if (event.file === undefined) this.#names.delete(event.fileId);
      else this.#names.set(event.fileId, `${event.file.name}@${event.file.version}`);
      this.#last = event;
    }
  }

  #anyServer(): Connection {
    return this.caller.at(this.world.random.pick(this.world.servers));
  }

  #mayRead(): boolean {
    return this.world.allows(this.caller, ['read', '']);
  }
}

export class Watchers {
  readonly #all: readonly Watcher[];

  constructor(private readonly world: World) {
    this.#all = [world.root, ...world.accounts].map((caller) => new Watcher(world, caller));
  }

  async connect(): Promise<void> {
    for (const watcher of this.#all) await watcher.connect();
  }

  async disconnect(): Promise<void> {
    for (const watcher of this.#all) await watcher.disconnect();
  }

  async check(): Promise<void> {
    await eventually(followMillisecondsMax, async () => {
      // A watch compares its caller's namespaces at each event, and otherwise only once a minute.
      const event = { payload: { case: 'placement', value: {} } } as const;
      await collect(this.world.admin.rpc(EventService).syncEvents(messages({ nodeId: 'model', event })));
      await this.connect();
      const differences = await Promise.all(this.#all.map((watcher) => watcher.findDifference()));
      return differences.find((each) => each !== undefined);
    });
  }

  /** Puts an older copy of the only server back, which passes the watchers' positions before they resume. */
  async checkRestore(): Promise<void> {
    const { operator, servers, admin } = this.world;
    const [server, snapshot] = [servers[0]!, operator.newPath('snapshot')];
    const namesOf = (prefix: string, count: number) =>
      namespaces.flatMap((namespace) => Array.from({ length: count }, (_, at) => `${namespace}/${prefix}-${at}`));
    const store = async (names: readonly string[]) => {
      for (const name of names) await admin.send(`PUT /files/${name}`, name);
    };
    for (const namespace of namespaces) await (await admin.client.access()).setNamespace({ namespace, quotaBytes: 0 });
    await server.snapshot(snapshot);
    await store(namesOf('lost', 1));
    await this.check();
    await this.disconnect();
    await operator.stop([server]);
    await server.putBack(snapshot);
    await operator.start(server);
    const added = namesOf('new', 10);
    await store(added);
    await this.check();
    for (const name of added) await admin.send(`DELETE /files/${name}`);
  }
}
