// Setup for every test file: starts the watchdog once per process, and labels it with the running test.

import { beforeEach, expect } from 'vitest';
import { watchdog } from './watchdog.js';

watchdog.setLabel(String(expect.getState().testPath));
beforeEach(({ task }) => watchdog.setLabel(task.fullName));
