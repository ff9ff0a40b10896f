// Pages keep the client with which they were built. This release of connect-web has no WebSocket.

import { expect, it, onTestFinished } from 'vitest';
import { browserPath, openPage, startBrowser } from '../support/browser/open-page.js';
import { describeWith } from '../support/runner/shared.js';
import { startStockApplication, tourResults } from './stock-clients.js';

describeWith('connect-web 2.1.2', 'chromium', browserPath, (path) => {
  it('stores a blob and reads a range, by Connect and gRPC-Web', async () => {
    const { pageUrl, serverUrl, tour, stop } = await startStockApplication('2.1.2');
    onTestFinished(stop);
    const browser = await startBrowser(path);
    onTestFinished(() => browser.close());
    const { page } = await openPage(browser, pageUrl);
    for (const protocol of ['connect', 'grpc-web'])
      expect(await page.evaluate(tour('unaryCalls', serverUrl, protocol))).toEqual(tourResults.unaryCalls);
  });
});
