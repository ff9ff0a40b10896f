import { remoteExecutionSuite } from './remote-execution-suite.js';

remoteExecutionSuite();
