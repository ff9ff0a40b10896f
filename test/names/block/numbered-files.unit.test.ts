import { numberedFilesSuite } from '../../conformance/numbered-files.js';
import { openMemoryKv } from '../../support/retained.js';

numberedFilesSuite('rows in memory', openMemoryKv);
