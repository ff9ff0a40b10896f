import { describeOperator } from './rounds.js';
import { singleNode, singleNodeActions } from './single-node.js';

describeOperator('one node', 2, singleNode, singleNodeActions);
