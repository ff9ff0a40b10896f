import { raftCluster, raftClusterActions } from './raft-cluster.js';
import { describeOperator } from './rounds.js';

describeOperator('a Raft cluster', 1, raftCluster, raftClusterActions);
