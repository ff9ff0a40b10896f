// Headers that let a browser display stored content on the API's origin, but keep that content from running scripts or
// submitting forms.

import type { ResponseHeaders } from './response.js';

/**
 * The protection is `sandbox` without `allow-scripts` and `allow-forms`. The other directives are defense in depth, and
 * block requests to other sites. `allow-same-origin` lets a page load its images and styles from a loopback server,
 * whose origin check refuses opaque origins.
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
