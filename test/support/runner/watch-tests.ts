// Setup for every test file: chooses its servers' defaults, starts the watchdog once per process, and labels it with the running test.

import { beforeEach, expect } from 'vitest';
import { setServerDefaults } from '../servers/server-defaults.js';
import { watchdog } from './watchdog.js';

const testPath = String(expect.getState().testPath);
setServerDefaults(testPath);
watchdog.setLabel(testPath);
beforeEach(({ task }) => watchdog.setLabel(task.fullName));
