// A node's id is a whole number from 1. It is never given to another node, nor to the
// same node with an empty disk, because the other nodes remember what this id promised.

export type NodeId = number;

/** Stands for "no node" where a node's id is expected. */
export const nobody: NodeId = 0;
