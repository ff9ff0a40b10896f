// All that the model knows about a deployment: its callers, the settings of its namespaces, and the state of its names.

import type { SeededRandom } from '../../support/simulation/random.js';
import type { Operator } from '../operator.js';
import type { ServerProcess } from '../server-process.js';
import { Caller, type Right } from './caller.js';
import type { Connection } from './connection.js';
import { type Content, Contents, includes } from './contents.js';
import type { Kind } from './kind.js';
import { Secrets } from './secrets.js';
import { type Settings, type Slot, type State, type Versions, versionsIn } from './state.js';

export const namespaces = ['red', 'green', 'blue'];

const noSettings: Settings = { quotaBytes: 0, keepLast: 0, isWriteOnce: false, isPublic: false };

export class World {
  readonly random: SeededRandom;
  readonly contents: Contents;
  readonly secrets = new Secrets();
  readonly root: Caller;
  readonly anonymous: Caller;
  readonly accounts: readonly Caller[];
  readonly settings = new Map<string, Settings>();
  state: State = new Map();
  /** Each is a run of bytes whose only stored copies the test has damaged. */
  readonly damage: Buffer[] = [];
  isDiskFull = false;
  readonly #slots = new Map<string, Slot>();

  constructor(readonly operator: Operator) {
    this.random = operator.random;
    this.contents = new Contents(this.random);
    const caller = (name: string) => new Caller(name, () => operator.newPath('local'));
    this.root = caller('root');
    this.anonymous = caller('anonymous');
    this.accounts = ['ann', 'bob', 'eve'].map(caller);
  }

  get callers(): Caller[] {
    return [this.root, this.anonymous, ...this.accounts];
  }

  get servers(): readonly ServerProcess[] {
    return this.operator.setup.servers;
  }

  /** The admin's connection to a random server. */
  get admin(): Connection {
    return this.root.at(this.random.pick(this.servers));
  }

  slot(kind: Kind, name: string): Slot {
    const key = `${kind.name} ${name}`;
    const namespace = kind.family === 'blob' ? '' : name.split('/')[0]!;
    if (!this.#slots.has(key)) this.#slots.set(key, { kind, name, namespace });
    return this.#slots.get(key)!;
  }

  versions(slot: Slot): Versions {
    return versionsIn(this.state, slot);
  }

  settingsOf(namespace: string): Settings {
    return this.settings.get(namespace) ?? noSettings;
  }

  allows(caller: Caller, right: Right): boolean {
    const [operation, namespace] = right;
    const isPublic = (namespace === '' ? namespaces : [namespace]).some((each) => this.settingsOf(each).isPublic);
    return caller.hasGrant(right) || (operation === 'read' && isPublic && !caller.isRevoked);
  }

  hasDamage(content: Content): boolean {
    return this.damage.some((run) => includes(content, run));
  }

  /** Each caller may now know what it may read. A blob is secret as long as its digest is. */
  updateKnowledge(state = this.state): void {
    for (const [{ namespace }, versions] of state) {
      for (const caller of this.callers.filter((each) => namespace !== '' && this.allows(each, ['read', namespace]))) {
        for (const { content } of versions) caller.known.add(content.fingerprint);
      }
    }
  }

  close(): void {
    for (const caller of this.callers) caller.close();
  }
}
