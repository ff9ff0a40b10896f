import { singleNode } from '../single-node.js';
import { describeModel } from './model-rounds.js';

describeModel('one node', 10, singleNode);
