import { it } from 'vitest';
import { expectNothingLeftBy } from './closed-servers.js';

it('4 closed servers leave no timer, store or mapping', () => expectNothingLeftBy(4));
