// Headers for what somebody has stored and a browser may show, from the same origin as the API: people can look at it, and it cannot act.

import type { ResponseHeaders } from './response.js';

/**
 * The protection is `sandbox` without `allow-scripts` and `allow-forms`; the rest repeats it, and keeps pages from telling
 * other sites that they were read. `allow-same-origin` lets a page load its own images and styles from a loopback server,
 * whose guard refuses pages without an origin.
 */
const policy = [
  'sandbox allow-same-origin allow-downloads',
  "default-src 'none'",
  "style-src 'self' 'unsafe-inline'",
  "img-src 'self' data:",
  "font-src 'self' data:",
  "media-src 'self' data:",
  "form-action 'none'",
  "base-uri 'none'",
].join('; ');

export const passivePage: ResponseHeaders = { 'content-security-policy': policy };
