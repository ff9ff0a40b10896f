// The page that a browser shows when a signed link fails. Its reader usually has no account, and does not know Cairn.

import type { ErrorCode } from '../../base/errors.js';
import { escapeHtml, pageEnd, pageHeaders, pageStart } from './html-page.js';
import type { DescribeError } from './response.js';

const explanations: Partial<Record<ErrorCode, string>> = {
  permission_denied: 'It may have expired, been revoked, or been copied only in part. Ask the sender for a new link.',
  not_found: 'The content was deleted, or the address is wrong. Ask the sender for a new link.',
};

export const linkErrorPage: DescribeError = (code, message) => ({
  headers: pageHeaders,
  body: Buffer.from(`${pageStart('This link does not work')}<p>${explanations[code] ?? 'The server could not serve it.'}</p>
<p><small>Details: ${escapeHtml(message)}</small></p>${pageEnd}`),
});
