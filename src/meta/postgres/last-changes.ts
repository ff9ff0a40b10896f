// Remembers, for each kind of key, the last commit that this server has seen change one. After a rollback, that shows
// which kinds the database may have lost.

import type { PostgresClient } from './postgres-client.js';
import type { State } from './postgres-messages.js';

export class LastChanges {
  readonly #byKind = new Map<string, State>();
  /** Any key may have changed before this server started. */
  readonly #opened: State;

  constructor(
    private readonly client: Pick<PostgresClient, 'state' | 'hasCommit'>,
    private readonly kindOf: (key: Uint8Array) => string,
  ) {
    this.#opened = client.state;
  }

  /** Call this after the client has received the change. */
  record(key: Uint8Array): void {
    this.#byKind.set(this.kindOf(key), this.client.state);
  }

  async mayHaveLost(kind: string): Promise<boolean> {
    return !(await this.client.hasCommit(this.#byKind.get(kind) ?? this.#opened));
  }
}
