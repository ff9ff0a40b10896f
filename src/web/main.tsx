// The web UI's entry point.

import { render } from 'preact';
import { App } from './app.js';
import { shareTokenWithWorker } from './content/content-url.js';
import { applyPreferences } from './state/preferences.js';
import { followUrl } from './state/route.js';
import { openSession } from './state/session.js';
import { guardUploads } from './uploads/uploads.js';

applyPreferences();
followUrl();
shareTokenWithWorker();
guardUploads();
render(<App />, document.body);
void openSession();
