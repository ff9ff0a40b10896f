// A version history, newest first, grouped by day.

import type { ComponentChildren } from 'preact';
import type { List } from '../state/list.js';
import { useTexts } from '../state/preferences.js';
import { useFormat } from '../state/use-format.js';
import { Failure } from './failure.js';

export interface ShownVersion {
  readonly number: number;
  readonly time: number;
  readonly href: string;
  readonly isShown: boolean;
}

export interface VersionsProps<T> {
  readonly title: string;
  readonly list: List<T>;
  readonly versionOf: (item: T) => ShownVersion;
  readonly details: (item: T, index: number) => ComponentChildren;
}

export function Versions<T>({ title, list, versionOf, details }: VersionsProps<T>) {
  const texts = useTexts();
  const format = useFormat();
  const versions = list.items.map(versionOf);
  return (
    <section class="versions" aria-labelledby="versions">
      <h2 id="versions">{title}</h2>
      <ol>
        {versions.map(({ number, time, href, isShown }, index) => {
          const day = format.day(time);
          const before = versions[index - 1];
          return (
            <li key={number}>
              {(before === undefined || format.day(before.time) !== day) && <h3>{day}</h3>}
              <div class={isShown ? 'version shown' : 'version'}>
                <a href={href} aria-current={isShown}>
                  {format.clock(time)} <span class="quiet">{texts.files.versionNumber(number)}</span>
                </a>
                {details(list.items[index]!, index)}
              </div>
            </li>
          );
        })}
      </ol>
      {list.error && <Failure error={list.error} onRetry={list.reload} />}
      {list.hasMore && (
        <button type="button" class="more" onClick={list.more} disabled={list.isLoading}>
          {texts.more}
        </button>
      )}
    </section>
  );
}
