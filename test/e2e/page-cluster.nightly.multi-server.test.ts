// The web UI's cluster view while a node fails and recovers.

import { join } from 'node:path';
import { expect, it } from 'vitest';
import { connect } from '../../src/client/connect.js';
import { browserPath, installedCairn, openPage, startBrowser } from '../support/browser/open-page.js';
import { RaftProcesses } from '../support/cluster/raft-processes.js';
import { describeWith } from '../support/runner/shared.js';
import { seededRandom } from '../support/simulation/random.js';
import { withDirectory } from '../support/stores/local-store.js';

describeWith('the cluster in Chromium', 'chromium', browserPath, (path) => {
  it('shows a killed node as offline, and its replicas as stale until they are repaired', () =>
    withDirectory(async (directory) => {
      const group = await RaftProcesses.start(join(directory, 'group'), 3, { program: installedCairn });
      const browser = await startBrowser(path);
      const client = connect(group.urls);
      try {
        const { page, complaints } = await openPage(browser, `${group.urlOf('master-1')}/#/cluster`);
        await page.getByText('All nodes are healthy').waitFor();
        await group.kill('master-3');
        await page.getByText('the node is offline').waitFor();
        await page.locator('[data-node=master-3]').getByText('offline').waitFor();
        const random = seededRandom(1);
        for (let count = 0; count < 20; count++) await client.put(random.bytes(1000));
        await page.getByText(/have a replica that lacks blobs/).waitFor();
        await group.start('master-3');
        await page.getByText('All data is fully replicated').waitFor();
        await page.getByText('All nodes are healthy').waitFor();
        await page.getByRole('link', { name: 'Overview' }).click();
        await page.getByRole('heading', { name: 'Activity on master-1' }).waitFor();
        await page.getByText('cover only this node').waitFor();
        await page.getByText('per replica, estimated for the cluster').waitFor();
        expect(complaints).toEqual([]);
      } finally {
        client.close();
        await browser.close();
        await group.stop();
      }
    }));
});
