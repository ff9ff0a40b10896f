import { numberedFilesSuite } from '../../conformance/numbered-files.js';
import { openMemoryKv } from '../../support/servers/retained.js';

numberedFilesSuite('rows in memory', openMemoryKv);
