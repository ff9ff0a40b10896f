// Set-up of every test file: starts the watchdog once per process, and tells it which test is running.

import { beforeEach, expect } from 'vitest';
import { watchdog } from './watchdog.js';

watchdog.setLabel(String(expect.getState().testPath));
beforeEach(({ task }) => watchdog.setLabel(task.fullName));
