// The last step of `npm run build`: bundles what `tsc` has compiled, and the web UI.

import { bundlePackage } from './command.js';
import { bundleWebUi } from './web-ui.js';

await bundlePackage();
await bundleWebUi();
