// The tables and stored functions of the PostgreSQL engine. Every request is one call of one function, so no lock is held
// across a network round trip, and a connection has no state that a pooler could lose. `postgres-messages.ts` has the
// types of the requests and responses. A change to this SQL needs a migration in `ensureSchema`.
//
// While a snapshot such as `pg_dump`'s is open, PostgreSQL keeps every version of a row, and a lookup by its key visits them
// all. So a commit updates no shared row, and a key that has just changed is found through the history.

import { metadataLimits } from '../../base/limits/metadata.js';

/** How long a migration of the schema waits for a lock. All requests queue behind it meanwhile. */
const postgresMigrationLockMillisecondsMax = 500;

/** The version of the functions' requests and responses. A server refuses any other. */
export const schemaFormat = 1;

/** The SQLSTATE codes that the functions raise. */
export const raised = { rolledBack: 'CA001', outOfRange: 'CA002', refused: 'CA003', unavailable: 'CA004' } as const;

/** A B-tree entry has at most 2,704 bytes, so the indexes have only the beginning of a long key. */
const prefixOf = (key: string) => `substring(${key} for 2000)`;
/** The recorded place is only a hint: a restore or a rewrite of the table moves the rows. */
const isKey = (key: string) => `ctid = coalesce(
  (select ctid from keys where key = ${key} and ctid = (
    select place from changes where prefix = ${prefixOf(key)} and old_revision is not null order by revision desc limit 1)),
  (select ctid from keys where prefix = ${prefixOf(key)} and key = ${key}))`;
const isBetween = (low: string, high: string) =>
  `prefix between ${prefixOf(low)} and ${prefixOf(high)} and key >= ${low} and key < ${high}`;

const tables = `
-- The current version of each key. The hash distinguishes long keys with the same prefix, and is empty for the others.
create table keys (
  revision bigint not null, create_revision bigint not null, version bigint not null,
  prefix bytea, hash bytea, key bytea not null, value bytea not null,
  primary key (prefix, hash)
);

-- The history: each change with the new version (null for a delete) and the replaced one (null for a new key).
create table changes (
  revision bigint, create_revision bigint not null, version bigint, old_revision bigint, old_version bigint,
  prefix bytea, hash bytea, key bytea not null, value bytea, old_value bytea,
  -- Where the new version is in the table keys.
  place tid,
  primary key (revision, prefix, hash)
);
create index replaced_versions on changes (prefix, revision) where old_revision is not null;

-- The recent group commits, for recognizing a repeated request and for detecting a restored database.
create table commits (
  number bigint primary key, id text not null unique, outcomes json not null, committed_at timestamptz not null
);

-- One row. Its lock orders the commits, so revisions become visible in order and without gaps. Only a compaction
-- updates it: checked_state takes the revision and the commit from the other tables.
create table state (
  format integer primary key, revision bigint not null, compacted bigint not null,
  commit_number bigint not null, commit_id text not null
);
insert into state values (${schemaFormat}, 1, 0, 0, gen_random_uuid());
insert into commits select commit_number, commit_id, '[]', now() from state;
`;

/** The options of an entry point. They pin its plans to index scans, which stay fast when the statistics are stale. */
const entryPoint = `(seen jsonb, request jsonb) returns json language plpgsql
  set search_path from current set bytea_output = hex set lock_timeout = ${metadataLimits.postgresAttemptMillisecondsMax}
  set plan_cache_mode = force_generic_plan set jit = off
  set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off`;

const respond = (result: string) => `return json_build_object('state', head, 'result', ${result})`;

const checks = `
-- Returns the state, unless this database lacks the newest commit that the caller has seen.
create or replace function checked_state(seen jsonb) returns state language plpgsql stable as $$
declare
  head state;
  seen_number bigint := seen->>'commit_number';
begin
  if pg_is_in_recovery() then
    raise 'this is a standby, and Cairn needs the primary' using errcode = '${raised.unavailable}';
  end if;
  select format, greatest(revision, compacted, (select revision from changes order by revision desc limit 1)), compacted, number, id
  into strict head from state, (select number, id from commits order by number desc limit 1) as newest;
  if seen_number > head.commit_number
    or exists (select from commits where number = seen_number and id <> seen->>'commit_id') then
    raise 'the database has lost commits that this server has seen: it was restored, replaced, or failed over to a lagging standby'
      using errcode = '${raised.rolledBack}';
  end if;
  return head;
end $$;

create or replace function checked_revision(head state, wanted bigint) returns bigint language plpgsql immutable as $$
begin
  if wanted > head.revision then
    raise 'revision % is in the future', wanted using errcode = '${raised.outOfRange}';
  elsif wanted < head.compacted then
    raise 'revision % has been compacted', wanted using errcode = '${raised.outOfRange}';
  end if;
  return coalesce(wanted, head.revision);
end $$;
`;

// A stable function sees one snapshot of the database in all its statements.
const reads = `
-- The first keys of a span at a revision: those unchanged since then, merged with the versions replaced since then.
create or replace function keys_at(low bytea, high bytea, as_of bigint, is_past boolean, most integer)
returns setof keys language sql stable as $$
  with unchanged as (
    select * from keys where ${isBetween('low', 'high')} and revision <= as_of order by prefix, key limit most
  ), replaced as (
    select old_revision, create_revision, old_version, prefix, hash, key, old_value from changes
    where is_past and ${isBetween('low', 'coalesce((select key from unchanged order by key offset most - 1), high)')}
      and revision > as_of and old_revision <= as_of
    order by prefix, key limit most
  )
  select * from unchanged union all select * from replaced order by key limit most
$$;

create or replace function read_pages${entryPoint} stable as $$
declare
  head state := checked_state(seen);
  as_of bigint := checked_revision(head, (request->>'revision')::bigint);
  span record;
  page record;
  pages json[] := '{}';
  total bigint := 0;
begin
  for span in
    select * from jsonb_to_recordset(request->'spans') as (low bytea, high bytea, most integer, keys_only boolean)
  loop
    -- The fast path for the current value of one key.
    if as_of = head.revision and span.high = span.low || decode('00', 'hex') and not span.keys_only then
      select json_build_array(json_build_array(key, value, create_revision, revision, version)) as items,
        false as more, length(value)::bigint as bytes
      into page from keys where ${isKey('span.low')};
    else
      select json_agg(json_build_array(key, value, create_revision, revision, version) order by key)
          filter (where fits) as items,
        bool_or(not fits) as more, sum(bytes) filter (where fits) as bytes
      into page from (
        select key, shown as value, create_revision, revision, version, bytes,
          row_number() over so_far <= span.most and sum(bytes) over so_far - bytes < ${metadataLimits.kvPageBytesMax} as fits
        from keys_at(span.low, span.high, as_of, as_of < head.revision, span.most + 1),
          lateral (select case when span.keys_only then '' else value end as shown) as shown,
          lateral (select length(key) + length(shown) as bytes) as bytes
        window so_far as (order by key rows unbounded preceding)
      ) as candidates;
    end if;
    pages := pages || json_build_object('items', coalesce(page.items, '[]'), 'more', page.more is true);
    total := total + coalesce(page.bytes, 0);
    exit when total >= ${metadataLimits.kvPageBytesMax};
  end loop;
  ${respond('pages')};
end $$;

create or replace function count_keys${entryPoint} stable as $$
declare
  head state := checked_state(seen);
  as_of bigint := checked_revision(head, (request->>'revision')::bigint);
  low bytea := request->>'low';
  high bytea := request->>'high';
  most integer := request->>'most';
  counted record;
begin
  with listed as (select key from keys_at(low, high, as_of, as_of < head.revision, most))
  select count(*), (select key from listed order by key offset most - 1) as last into counted from listed;
  ${respond('counted')};
end $$;

-- Whole revisions after the given one, until they fill a page.
create or replace function read_changes${entryPoint} stable as $$
declare
  head state := checked_state(seen);
  through bigint := checked_revision(head, (request->>'after')::bigint);
  change record;
  items json[] := '{}';
  total bigint := 0;
begin
  for change in
    select key, value, create_revision, revision, version from changes where revision > through order by revision, key
  loop
    exit when change.revision > through
      and (total >= ${metadataLimits.kvPageBytesMax} or cardinality(items) >= ${metadataLimits.kvPageCountMax});
    items := items || json_build_array(change.key, change.value, change.create_revision, change.revision, change.version);
    total := total + length(change.key) + coalesce(length(change.value), 0);
    through := change.revision;
  end loop;
  ${respond('items')};
end $$;
`;

const written = 'ctid as place, create_revision, version, prefix, hash';

const writes = `
create or replace function holds_all(compares jsonb) returns boolean language plpgsql as $$
declare
  compare record;
  item keys;
  ordering integer;
begin
  for compare in
    select * from jsonb_to_recordset(compares) as (key bytea, target text, "is" text, value bytea, number bigint)
  loop
    select * into item from keys where ${isKey('compare.key')};
    ordering := case compare.target
      when 'value' then byteacmp(item.value, compare.value)
      when 'version' then btint8cmp(coalesce(item.version, 0), compare.number)
      when 'revision' then btint8cmp(coalesce(item.revision, 0), compare.number)
      when 'createRevision' then btint8cmp(coalesce(item.create_revision, 0), compare.number) end;
    if (case compare."is" when '=' then ordering = 0 when '!=' then ordering <> 0
      when '<' then ordering < 0 when '>' then ordering > 0 end) is not true then
      return false;
    end if;
  end loop;
  return true;
end $$;

-- Returns how many keys each write has changed, or null, with nothing changed, if a delete has too many.
create or replace function apply_writes(writes jsonb, taken bigint) returns integer[] language plpgsql as $$
declare
  op record;
  before record;
  item record;
  changed integer;
  counts integer[] := '{}';
begin
  for op in select * from jsonb_to_recordset(writes) as (low bytea, high bytea) where low is not null loop
    perform from keys where ${isBetween('op.low', 'op.high')} offset ${metadataLimits.kvDeletedCountMax} limit 1;
    if found then return null; end if;
  end loop;
  for op in select * from jsonb_to_recordset(writes) as (key bytea, value bytea, low bytea, high bytea) loop
    if op.key is null then
      with deleted as (delete from keys where ${isBetween('op.low', 'op.high')} returning *)
      insert into changes select taken, create_revision, null, revision, version, prefix, hash, key, null, value from deleted;
    else
      select ctid as place, * into before from keys where ${isKey('op.key')};
      if found then
        update keys set revision = taken, version = version + 1, value = op.value
        where ctid = before.place returning ${written} into strict item;
      else
        insert into keys values (taken, taken, 1, ${prefixOf('op.key')},
          case when op.key = ${prefixOf('op.key')} then '' else sha256(op.key) end, op.key, op.value)
        returning ${written} into item;
      end if;
      insert into changes values (taken, item.create_revision, item.version, before.revision, before.version,
        item.prefix, item.hash, op.key, op.value, before.value, item.place);
    end if;
    get diagnostics changed = row_count;
    counts := counts || changed;
  end loop;
  return counts;
end $$;

create or replace function commit_txns${entryPoint} as $$
declare
  head state;
  txn jsonb;
  succeeded boolean;
  counts integer[];
  results json[] := '{}';
  recorded json;
begin
  if current_setting('synchronous_commit') = 'off' then set local synchronous_commit = on; end if;
  if not pg_is_in_recovery() then perform from state for update; end if;
  head := checked_state(seen);
  select outcomes into recorded from commits where id = request->>'id';
  if found then ${respond('recorded')}; end if;
  -- An earlier attempt would have come after this commit, so its record would still exist too.
  if not exists (select from commits where number = (request->>'after')::bigint) then
    raise 'the request is too old to check whether it has been committed' using errcode = '${raised.unavailable}';
  end if;
  for txn in select jsonb_array_elements(request->'txns') loop
    succeeded := holds_all(txn->'compares');
    counts := apply_writes(txn->case when succeeded then 'success' else 'failure' end, head.revision + 1);
    results := results || json_build_object('succeeded', succeeded, 'before', head.revision, 'counts', counts);
    if 0 < any (counts) then head.revision := head.revision + 1; end if;
  end loop;
  head.commit_number := head.commit_number + 1;
  head.commit_id := request->>'id';
  insert into commits values (head.commit_number, head.commit_id, to_json(results), clock_timestamp());
  ${respond('results')};
end $$;

create or replace function compact${entryPoint} as $$
declare
  head state := checked_state(seen);
  wanted bigint := checked_revision(head, greatest(head.compacted, (request->>'revision')::bigint));
begin
  update state set compacted = greatest(compacted, wanted);
  head := checked_state(seen);
  ${respond('null')};
end $$;

-- Deletes some compacted changes and old commits, oldest first, without blocking commits. Returns whether it found any.
create or replace function sweep${entryPoint} as $$
declare
  head state := checked_state(seen);
  has_deleted boolean;
begin
  if not pg_try_advisory_xact_lock('changes'::regclass::oid::bigint) then ${respond('false')}; end if;
  delete from changes where revision <= (
    select max(revision) from (
      select revision from changes where revision <= head.compacted order by revision limit ${metadataLimits.postgresStepRowsMax}
    ) as oldest
  );
  has_deleted := found;
  delete from commits where number < (
    select max(number) from (select * from commits order by number limit ${metadataLimits.postgresStepRowsMax}) as oldest
    where committed_at < now() - interval '${metadataLimits.kvHistoryMilliseconds} milliseconds'
  );
  ${respond('has_deleted or found')};
end $$;
`;

/**
 * One statement that checks the server, and creates the schema unless it exists. `schema` must need no escaping.
 *
 * It replaces the functions of 0.3.0, which give the same results more slowly. If it cannot, as during a dump, it leaves
 * that to the next start. A commit that still runs the old function reuses a commit's number, fails, and is retried.
 */
export function ensureSchema(schema: string): string {
  const refuse = (message: string) => `raise '${message}' using errcode = '${raised.refused}'`;
  return `do $ensure$
  declare
    tables text := $objects$ ${tables} $objects$;
    functions text := $objects$ ${checks} ${reads} ${writes} $objects$;
  begin
    if current_setting('server_version_num')::integer < 130000 then ${refuse('Cairn needs version 13 or later')}; end if;
    if pg_is_in_recovery() then ${refuse('this is a standby, and Cairn needs the primary')}; end if;
    -- Neon turns fsync off, because its storage service makes commits durable.
    if current_setting('fsync') = 'off' and coalesce(current_setting('neon.timeline_id', true), '') = '' then
      ${refuse('fsync is off, so a power failure could destroy the metadata')};
    end if;
    perform pg_advisory_xact_lock(hashtext('cairn ${schema}'));
    set local search_path = "${schema}", pg_temp;
    if exists (select from pg_proc join pg_namespace n on n.oid = pronamespace
      where nspname = '${schema}' and proname = 'commit_txns') then
      if exists (select from pg_attribute where attrelid = 'changes'::regclass and attname = 'place')
        or not exists (select from state where format = ${schemaFormat}) then return; end if;
      begin
        set local lock_timeout = ${postgresMigrationLockMillisecondsMax};
        perform from state for update;
        alter table changes add column place tid;
        execute functions;
      exception when lock_not_available or insufficient_privilege or read_only_sql_transaction then null;
      end;
      return;
    end if;
    if exists (select from pg_tables where schemaname = '${schema}') then
      ${refuse(`the schema ${schema} has tables, but not the functions of Cairn: choose another --postgres-schema, or restore the whole schema`)};
    end if;
    -- "if not exists" would need the right to create schemas even if this one exists.
    if not exists (select from pg_namespace where nspname = '${schema}') then create schema "${schema}"; end if;
    execute tables || functions;
  end $ensure$`;
}
