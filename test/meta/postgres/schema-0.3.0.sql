-- The statement with which 0.3.0 creates its schema. Never modify it.
do $ensure$ begin
    if current_setting('server_version_num')::integer < 130000 then raise 'Cairn needs version 13 or later' using errcode = 'CA003'; end if;
    if pg_is_in_recovery() then raise 'this is a standby, and Cairn needs the primary' using errcode = 'CA003'; end if;
    if current_setting('fsync') = 'off' then raise 'fsync is off, so a power failure could destroy the metadata' using errcode = 'CA003'; end if;
    perform pg_advisory_xact_lock(hashtext('cairn cairn'));
    if exists (select from pg_proc join pg_namespace n on n.oid = pronamespace
      where nspname = 'cairn' and proname = 'commit_txns') then return; end if;
    if exists (select from pg_tables where schemaname = 'cairn') then
      raise 'the schema cairn has tables, but not the functions of Cairn: choose another --postgres-schema, or restore the whole schema' using errcode = 'CA003';
    end if;
    -- "if not exists" would need the right to create schemas even if this one exists.
    if not exists (select from pg_namespace where nspname = 'cairn') then create schema "cairn"; end if;
    set local search_path = "cairn", pg_temp;
    execute $objects$ 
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
  primary key (revision, prefix, hash)
);
create index replaced_versions on changes (prefix, revision) where old_revision is not null;

-- The recent group commits, for recognizing a repeated request and for detecting a restored database.
create table commits (
  number bigint primary key, id text not null unique, outcomes json not null, committed_at timestamptz not null
);

-- One row. Its lock orders the commits, so revisions become visible in order and without gaps.
create table state (
  format integer primary key, revision bigint not null, compacted bigint not null,
  commit_number bigint not null, commit_id text not null
);
insert into state values (1, 1, 0, 0, gen_random_uuid());
insert into commits select commit_number, commit_id, '[]', now() from state;
 
-- Returns the state, unless this database lacks the newest commit that the caller has seen.
create function checked_state(seen jsonb) returns state language plpgsql stable as $$
declare
  head state;
  seen_number bigint := seen->>'commit_number';
begin
  if pg_is_in_recovery() then
    raise 'this is a standby, and Cairn needs the primary' using errcode = 'CA004';
  end if;
  select * into strict head from state;
  if seen_number > head.commit_number
    or exists (select from commits where number = seen_number and id <> seen->>'commit_id') then
    raise 'the database has lost commits that this server has seen: it was restored, replaced, or failed over to a lagging standby'
      using errcode = 'CA001';
  end if;
  return head;
end $$;

create function checked_revision(head state, wanted bigint) returns bigint language plpgsql immutable as $$
begin
  if wanted > head.revision then
    raise 'revision % is in the future', wanted using errcode = 'CA002';
  elsif wanted < head.compacted then
    raise 'revision % has been compacted', wanted using errcode = 'CA002';
  end if;
  return coalesce(wanted, head.revision);
end $$;
 
-- The first keys of a span at a revision: those unchanged since then, merged with the versions replaced since then.
create function keys_at(low bytea, high bytea, as_of bigint, is_past boolean, most integer)
returns setof keys language sql stable as $$
  with unchanged as (
    select * from keys where prefix between substring(low for 2000) and substring(high for 2000) and key >= low and key < high and revision <= as_of order by prefix, key limit most
  ), replaced as (
    select old_revision, create_revision, old_version, prefix, hash, key, old_value from changes
    where is_past and prefix between substring(low for 2000) and substring(coalesce((select key from unchanged order by key offset most - 1), high) for 2000) and key >= low and key < coalesce((select key from unchanged order by key offset most - 1), high)
      and revision > as_of and old_revision <= as_of
    order by prefix, key limit most
  )
  select * from unchanged union all select * from replaced order by key limit most
$$;

create function read_pages(seen jsonb, request jsonb) returns json language plpgsql
  set search_path from current set bytea_output = hex set lock_timeout = 8000
  set plan_cache_mode = force_generic_plan set jit = off
  set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off stable as $$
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
      into page from keys where prefix = substring(span.low for 2000) and key = span.low;
    else
      select json_agg(json_build_array(key, value, create_revision, revision, version) order by key)
          filter (where fits) as items,
        bool_or(not fits) as more, sum(bytes) filter (where fits) as bytes
      into page from (
        select key, shown as value, create_revision, revision, version, bytes,
          row_number() over so_far <= span.most and sum(bytes) over so_far - bytes < 1048576 as fits
        from keys_at(span.low, span.high, as_of, as_of < head.revision, span.most + 1),
          lateral (select case when span.keys_only then '' else value end as shown) as shown,
          lateral (select length(key) + length(shown) as bytes) as bytes
        window so_far as (order by key rows unbounded preceding)
      ) as candidates;
    end if;
    pages := pages || json_build_object('items', coalesce(page.items, '[]'), 'more', page.more is true);
    total := total + coalesce(page.bytes, 0);
    exit when total >= 1048576;
  end loop;
  return json_build_object('state', head, 'result', pages);
end $$;

create function count_keys(seen jsonb, request jsonb) returns json language plpgsql
  set search_path from current set bytea_output = hex set lock_timeout = 8000
  set plan_cache_mode = force_generic_plan set jit = off
  set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off stable as $$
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
  return json_build_object('state', head, 'result', counted);
end $$;

-- Whole revisions after the given one, until they fill a page.
create function read_changes(seen jsonb, request jsonb) returns json language plpgsql
  set search_path from current set bytea_output = hex set lock_timeout = 8000
  set plan_cache_mode = force_generic_plan set jit = off
  set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off stable as $$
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
      and (total >= 1048576 or cardinality(items) >= 1000);
    items := items || json_build_array(change.key, change.value, change.create_revision, change.revision, change.version);
    total := total + length(change.key) + coalesce(length(change.value), 0);
    through := change.revision;
  end loop;
  return json_build_object('state', head, 'result', items);
end $$;
 
create function holds_all(compares jsonb) returns boolean language plpgsql as $$
declare
  compare record;
  item keys;
  ordering integer;
begin
  for compare in
    select * from jsonb_to_recordset(compares) as (key bytea, target text, "is" text, value bytea, number bigint)
  loop
    select * into item from keys where prefix = substring(compare.key for 2000) and key = compare.key;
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
create function apply_writes(writes jsonb, taken bigint) returns integer[] language plpgsql as $$
declare
  op record;
  before keys;
  item keys;
  changed integer;
  counts integer[] := '{}';
begin
  for op in select * from jsonb_to_recordset(writes) as (low bytea, high bytea) where low is not null loop
    perform from keys where prefix between substring(op.low for 2000) and substring(op.high for 2000) and key >= op.low and key < op.high offset 10000 limit 1;
    if found then return null; end if;
  end loop;
  for op in select * from jsonb_to_recordset(writes) as (key bytea, value bytea, low bytea, high bytea) loop
    if op.key is null then
      with deleted as (delete from keys where prefix between substring(op.low for 2000) and substring(op.high for 2000) and key >= op.low and key < op.high returning *)
      insert into changes select taken, create_revision, null, revision, version, prefix, hash, key, null, value from deleted;
    else
      select * into before from keys where prefix = substring(op.key for 2000) and key = op.key;
      if found then
        update keys set revision = taken, version = version + 1, value = op.value
        where prefix = before.prefix and hash = before.hash returning * into item;
      else
        insert into keys values (taken, taken, 1, substring(op.key for 2000),
          case when op.key = substring(op.key for 2000) then '' else sha256(op.key) end, op.key, op.value)
        returning * into item;
      end if;
      insert into changes values (taken, item.create_revision, item.version, before.revision, before.version,
        item.prefix, item.hash, op.key, op.value, before.value);
    end if;
    get diagnostics changed = row_count;
    counts := counts || changed;
  end loop;
  return counts;
end $$;

create function commit_txns(seen jsonb, request jsonb) returns json language plpgsql
  set search_path from current set bytea_output = hex set lock_timeout = 8000
  set plan_cache_mode = force_generic_plan set jit = off
  set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off as $$
declare
  head state := checked_state(seen);
  txn jsonb;
  succeeded boolean;
  counts integer[];
  results json[] := '{}';
  recorded json;
begin
  if current_setting('synchronous_commit') = 'off' then set local synchronous_commit = on; end if;
  select * into strict head from state for update;
  select outcomes into recorded from commits where id = request->>'id';
  if found then return json_build_object('state', head, 'result', recorded); end if;
  -- An earlier attempt would have come after this commit, so its record would still exist too.
  if not exists (select from commits where number = (request->>'after')::bigint) then
    raise 'the request is too old to check whether it has been committed' using errcode = 'CA004';
  end if;
  for txn in select jsonb_array_elements(request->'txns') loop
    succeeded := holds_all(txn->'compares');
    counts := apply_writes(txn->case when succeeded then 'success' else 'failure' end, head.revision + 1);
    results := results || json_build_object('succeeded', succeeded, 'before', head.revision, 'counts', counts);
    if 0 < any (counts) then head.revision := head.revision + 1; end if;
  end loop;
  update state set revision = head.revision, commit_number = commit_number + 1, commit_id = request->>'id'
  returning * into head;
  insert into commits values (head.commit_number, head.commit_id, to_json(results), clock_timestamp());
  return json_build_object('state', head, 'result', results);
end $$;

create function compact(seen jsonb, request jsonb) returns json language plpgsql
  set search_path from current set bytea_output = hex set lock_timeout = 8000
  set plan_cache_mode = force_generic_plan set jit = off
  set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off as $$
declare
  head state := checked_state(seen);
  wanted bigint := checked_revision(head, greatest(head.compacted, (request->>'revision')::bigint));
begin
  update state set compacted = greatest(compacted, wanted) returning * into head;
  return json_build_object('state', head, 'result', null);
end $$;

-- Deletes some compacted changes and old commits, oldest first, without blocking commits. Returns whether it found any.
create function sweep(seen jsonb, request jsonb) returns json language plpgsql
  set search_path from current set bytea_output = hex set lock_timeout = 8000
  set plan_cache_mode = force_generic_plan set jit = off
  set enable_seqscan = off set enable_bitmapscan = off set enable_sort = off as $$
declare
  head state := checked_state(seen);
  has_deleted boolean;
begin
  if not pg_try_advisory_xact_lock('changes'::regclass::oid::bigint) then return json_build_object('state', head, 'result', false); end if;
  delete from changes where revision <= (
    select max(revision) from (
      select revision from changes where revision <= head.compacted order by revision limit 5000
    ) as oldest
  );
  has_deleted := found;
  delete from commits where number < (
    select max(number) from (select * from commits order by number limit 5000) as oldest
    where committed_at < now() - interval '600000 milliseconds'
  );
  return json_build_object('state', head, 'result', has_deleted or found);
end $$;
 $objects$;
  end $ensure$
