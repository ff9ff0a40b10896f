// The blob store conformance suite on a tier's store.

import { blobStoreSuite } from '../conformance/blob-store.js';
import { openTier } from './open-tier-store.js';

const supports = {
  durability: 'memory' as const,
  usage: true,
  allStandalone: true,
  sourceErrorsAsTheyAre: true,
  completesOvertaken: false,
  existedInRaces: false,
  cancelIsFinal: false,
} as const;
blobStoreSuite('TierStore', () => openTier(), { ...supports, localPath: true, readsAfterDelete: true });
blobStoreSuite('TierStore without copies', () => openTier(1), {
  ...supports,
  localPath: false,
  readsAfterDelete: false,
});
