// Starts the longest test files first, so that no worker is still busy with one when the others have finished. On a
// fresh clone vitest knows no durations, and would order the files by size.

import { BaseSequencer, type TestSpecification } from 'vitest/node';

const long =
  /\/(operator\/|bench\/|clients\/|conformance\/|fault\/|access-matrix|released\.|revoked-calls)|chaos|under-load|simulated|planted-bugs/;

export class LongestFirst extends BaseSequencer {
  override async sort(files: TestSpecification[]): Promise<TestSpecification[]> {
    const rank = ({ project, moduleId }: TestSpecification) =>
      2 * project.config.sequence.groupOrder + (long.test(moduleId) ? 0 : 1);
    return (await super.sort(files)).sort((a, b) => rank(a) - rank(b));
  }
}
