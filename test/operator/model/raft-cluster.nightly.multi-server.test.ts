import { raftCluster } from '../raft-cluster.js';
import { describeModel } from './model-rounds.js';

describeModel('a Raft cluster', 2, raftCluster);
