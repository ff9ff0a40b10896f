// The oldest supported Node, for the system tests of what differs there. The system tier itself runs on the container's.

export const oldestNode: string | undefined =
  process.env.CAIRN_NODE_20 ?? (process.versions.node.startsWith('20.') ? process.execPath : undefined);
