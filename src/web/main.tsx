// The web UI's entry point.

import './text/repair-language.js';
import { render } from 'preact';
import { App } from './app.js';
import { shareTokenWithWorker } from './content/content-url.js';
import { confirmation } from './state/confirmations.js';
import { notice } from './state/notice.js';
import { applyPreferences } from './state/preferences.js';
import { followUrl, route } from './state/route.js';
import { openSession } from './state/session.js';
import { guardUploads } from './uploads/uploads.js';

applyPreferences();
followUrl();
// A confirmation or an error belongs to the view that caused it.
route.onChange(() => {
  confirmation.value?.close(false);
  if (typeof notice.value !== 'string') notice.value = undefined;
});
shareTokenWithWorker();
guardUploads();
document.body.replaceChildren();
render(<App />, document.body);
void openSession();
