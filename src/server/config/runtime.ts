// The services of the process that nearly every step of the composition needs.

import type { Logger } from 'pino';
import type { Clock } from '../../base/clock.js';
import type { Random } from '../../base/random.js';

export interface Runtime {
  readonly logger: Logger;
  readonly clock: Clock;
  readonly random: Random;
}
