import { it } from 'vitest';
import { expectNothingLeftBy } from './closed-servers.js';

it('200 closed servers leave no timer, store or mapping', () => expectNothingLeftBy(200));
