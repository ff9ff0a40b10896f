// Starts the page.

import { render } from 'preact';
import { App } from './app.js';
import { lendCredentials } from './content/content-url.js';
import { applyPreferences } from './state/preferences.js';
import { followAddress } from './state/route.js';
import { openSession } from './state/session.js';
import { guardUploads } from './uploads/uploads.js';

applyPreferences();
followAddress();
lendCredentials();
guardUploads();
render(<App />, document.body);
void openSession();
