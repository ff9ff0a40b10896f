// The time of a server's last complete backup. The backup records it in the server's metadata, and every server exports it, so that
// an alert can notice backups that have stopped.

import { resultWithin } from '../base/async/result-within.js';
import { SingleFlight } from '../base/async/single-flight.js';
import type { Clock } from '../base/clock.js';
import { healthLimits } from '../base/limits/health.js';
import { keyText, textKey } from '../meta/keys.js';
import type { KvStore } from '../meta/kv.js';

const key = textKey('retain/last-backup');

/** `time` is in Unix milliseconds. */
export async function recordBackup(server: Pick<KvStore, 'txn'>, time: number): Promise<void> {
  await server.txn({ success: [{ kind: 'put', key, value: textKey(`${Math.floor(time)}`) }] });
}

export class LastBackup {
  #time: number | undefined;
  readonly #reading = new SingleFlight<void>();

  constructor(private readonly deps: { readonly kv: Pick<KvStore, 'get'>; readonly clock: Pick<Clock, 'after'> }) {}

  /** Undefined if the server never had a backup. While the metadata does not respond, returns the time that it read last. */
  async read(): Promise<number | undefined> {
    const { kv, clock } = this.deps;
    const reading = this.#reading.run('', () =>
      kv
        .get(key, { stale: true })
        .then((row) => {
          this.#time = (row && Number(keyText(row.value))) || undefined;
        })
        .catch(() => {}),
    );
    await resultWithin(clock, healthLimits.healthWaitMillisecondsMax, reading);
    return this.#time;
  }
}
