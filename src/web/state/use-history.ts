// A hook that polls the recent history of the server that serves this UI.

import { protocolLimits } from '../../base/limits/protocol.js';
import type { History } from '../../base/monitoring/history.js';
import { type Loaded, useLoaded } from './loaded.js';
import { readText, useSession } from './session.js';

/** Loads nothing for a session that may not read the whole store. */
export function useHistory(minutes: number): Loaded<History | undefined> {
  const session = useSession();
  return useLoaded(
    async (signal) => {
      if (!session.may('read')) return undefined;
      return JSON.parse(await readText(session, `metrics/history?minutes=${minutes}`, signal)) as History;
    },
    [session, minutes],
    protocolLimits.historySampleMilliseconds,
  );
}
