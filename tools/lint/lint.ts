// The last step of `npm run lint`: checks the repository's own rules, and prints the violations of each.

import { codeRules } from './code-rules.js';
import { importRules } from './import-rules.js';
import { manualRules } from './manual-rules.js';
import { releaseRules } from './release-rules.js';
import { testRules } from './test-rules.js';

for (const [rule, check] of Object.entries({
  ...importRules,
  ...codeRules,
  ...testRules,
  ...manualRules,
  ...releaseRules,
})) {
  const violations = check();
  if (violations.length === 0) continue;
  console.error([`Broken rule: ${rule}`, ...violations].join('\n  '));
  process.exitCode = 1;
}
