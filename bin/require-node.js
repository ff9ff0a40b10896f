// Ends the process with one line if Node is too old. The launcher and the build run this first, so its syntax must suit any Node.
'use strict';

const needed = require('../package.json').engines.node.replace('>=', '');
const rank = (version) => 1000 * Number(version.split('.')[0]) + Number(version.split('.')[1]);

if (rank(process.versions.node) < rank(needed)) {
  console.error(`cairn needs Node ${needed} or newer, and this is Node ${process.versions.node}`);
  process.exit(1);
}
