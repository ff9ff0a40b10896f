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
  readonly writer?: string | undefined;
  readonly message?: string | undefined;
}

export interface VersionsProps<T> {
  readonly title: string;
  readonly list: List<T>;
  readonly filter?: ComponentChildren;
  readonly versionOf: (item: T) => ShownVersion;
  readonly details: (item: T, index: number) => ComponentChildren;
}

export function Versions<T>({ title, list, filter, versionOf, details }: VersionsProps<T>) {
  const texts = useTexts();
  const format = useFormat();
  const versions = list.items.map(versionOf);
  return (
    <section class="versions" aria-labelledby="versions">
      <h2 id="versions">{title}</h2>
      {filter}
      <ol>
        {versions.map(({ number, time, href, isShown, writer, message }, index) => {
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
                {writer && <span class="note quiet">{writer}</span>}
                {message && (
                  <span class="note" dir="auto">
                    {message}
                  </span>
                )}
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
