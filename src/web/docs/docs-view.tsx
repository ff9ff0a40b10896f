// A page of the manual, which the server has as Markdown. It needs no login.

import { Failure } from '../components/failure.js';
import { Markdown, type MarkdownLinks } from '../components/markdown.js';
import { PageHead } from '../components/page-head.js';
import { useLoaded } from '../state/loaded.js';
import { useTexts } from '../state/preferences.js';
import { hrefTo, type Route } from '../state/route.js';
import { fetchFromServer } from '../state/session.js';
import { useSavedScroll } from '../state/use-saved-scroll.js';

const index = 'README.md';

const links: MarkdownLinks = {
  hrefOf: (path, anchor) => hrefTo('docs', ...path.split('/'), anchor),
  image: (path, alt) => <img src={`docs/${path}`} alt={alt} />,
};

/** `place` is the page's path, and optionally an anchor. Anything else shows the index. */
export function DocsView({ place }: { readonly place: Route }) {
  const texts = useTexts();
  const [, path = index, anchor] = /^((?:[\w-]+\/)?[\w-]+\.md)(?:[/#](.*))?$/.exec(place.join('/')) ?? [];
  const { value, error, reload } = useLoaded(
    async (signal) => (await fetchFromServer({ token: undefined }, `docs/${path}`, { signal })).text(),
    [path],
  );
  const savedScroll = useSavedScroll()?.scrollY;
  if (error) return <Failure error={error} onRetry={reload} />;
  if (value === undefined) return <p class="quiet waiting">{texts.loading}</p>;
  const [heading = '', title = path] = /^# (.*)\n/m.exec(value) ?? [];
  return (
    <>
      <PageHead title={title} above={path === index ? [] : [{ name: texts.documentation, href: hrefTo('docs') }]} />
      <article lang="en">
        <Markdown text={value.replace(heading, '')} {...{ path, links, anchor, savedScroll }} />
      </article>
    </>
  );
}
