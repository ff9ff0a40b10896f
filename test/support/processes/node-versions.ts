// The paths of other Nodes, for the system tests of what differs between them. The system tier itself runs on the release's.

import { delimiter } from 'node:path';

/** The oldest supported Node. */
export const oldestNode: string | undefined =
  process.env.CAIRN_NODE_20 ?? (process.versions.node.startsWith('20.') ? process.execPath : undefined);

/** 20 and 24 in the gate, and all supported ones each night. */
export const testedNodes: readonly string[] = (process.env.CAIRN_NODES ?? process.execPath).split(delimiter);
