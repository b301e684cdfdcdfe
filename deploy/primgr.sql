-- The database role of primgr, and the schema through which it reads. `primgr --setup` runs this
-- file. To run it yourself, do so as a superuser in the database that has the repmgr extension, on
-- the primary and on each witness. It can be run again at any time.
--
--     psql -X -v ON_ERROR_STOP=1 -d repmgr -f primgr.sql
--
-- The role has no password. Admit it through its operating system user, with this line in each
-- node's pg_hba.conf, and reload:
--
--     local   repmgr   primgr   peer
--
-- The role needs no access to the schema repmgr, where it could read the passwords in repmgr.nodes
-- and call the functions that control repmgrd. It does not need pg_read_all_stats either, which
-- shows the text of every query. It calls the functions below instead. Unlike views, they record no
-- dependency on the extension, so they do not block its upgrade.
--
-- This file revokes those privileges if the role has them. It creates no cluster key: see
-- create_key() and rotate_key() below, and doc/security.md.

BEGIN;
SET LOCAL search_path = pg_catalog, pg_temp;
SET LOCAL client_min_messages = warning;
-- Excludes a concurrent run of this file. It blocks neither readers nor repmgr.
LOCK TABLE repmgr.nodes IN SHARE UPDATE EXCLUSIVE MODE;
-- The bootstrap superuser owns the schema. Any other role, such as repmgr, may lose SUPERUSER later.
DO $$ BEGIN PERFORM set_config('role', pg_get_userbyid(10), true); END $$;
CREATE SCHEMA IF NOT EXISTS primgr;

DO $$
BEGIN
  IF NOT EXISTS (SELECT FROM pg_namespace JOIN pg_roles AS r ON r.oid = nspowner
                 WHERE nspname = 'primgr' AND (rolsuper OR r.oid IN (
                   SELECT extowner FROM pg_extension WHERE extname = 'repmgr'))) THEN
    RAISE 'the schema primgr belongs neither to a superuser nor to the owner of repmgr: rename or drop it';
  END IF;
  IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'primgr') THEN
    CREATE ROLE primgr;
  END IF;
  EXECUTE format('GRANT CONNECT ON DATABASE %I TO primgr', current_database());
END $$;
ALTER ROLE primgr LOGIN;
ALTER SCHEMA primgr OWNER TO CURRENT_USER;

-- ---- What the role reads

-- Both relations are created anew, so that nothing remains of an earlier owner. The keys are kept,
-- also those of a schema that has them in a table.
DO $$
DECLARE
  relation record;
BEGIN
  PERFORM set_config('primgr.new_keys', '[]', true);
  FOR relation IN SELECT * FROM pg_class WHERE relnamespace = 'primgr'::regnamespace
                                           AND relname IN ('cluster_keys', 'settings')
                  ORDER BY relname DESC LOOP
    -- Reading a view, or a column of another type, could run its owner's code.
    IF relation.relkind NOT IN ('r', 'm') OR EXISTS (
      SELECT FROM pg_attribute WHERE attrelid = relation.oid AND attnum > 0
        AND atttypid::regtype::text NOT IN ('integer', 'text', 'boolean', '-')) THEN
      RAISE 'primgr.% was not created by primgr: drop it', relation.relname;
    ELSIF relation.relname = 'cluster_keys' AND relation.relispopulated THEN
      PERFORM set_config('primgr.new_keys', coalesce(json_agg(k), '[]')::text, true)
      FROM ONLY primgr.cluster_keys AS k;
    END IF;
    EXECUTE format('DROP %s primgr.%I',
      CASE relation.relkind WHEN 'r' THEN 'TABLE' ELSE 'MATERIALIZED VIEW' END, relation.relname);
  END LOOP;
END $$;

-- The keys that primgr.store_keys() is storing; otherwise the present ones.
CREATE OR REPLACE FUNCTION primgr.next_keys() RETURNS TABLE (generation integer, key text)
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  IF current_setting('primgr.new_keys', true) <> '' THEN
    RETURN QUERY SELECT * FROM json_to_recordset(current_setting('primgr.new_keys')::json)
      AS k (generation integer, key text);
  ELSE
    RETURN QUERY SELECT * FROM primgr.cluster_keys;
  END IF;
END $$;

-- The keys with which the nodes authenticate each other. The highest generation is the newest.
-- Unlike a table, a materialized view is not read by pg_dump, and is in no publication.
CREATE MATERIALIZED VIEW primgr.cluster_keys AS SELECT * FROM primgr.next_keys();

-- A lock on it excludes a concurrent change of the keys. It has no data, and is unlogged so that it
-- is in no publication FOR ALL TABLES. The previous release looks for a relation of this name.
CREATE UNLOGGED TABLE primgr.settings ();

-- A connection string with only the keywords that are known not to be secrets. NULL if libpq would
-- not parse the string as it is parsed here.
CREATE OR REPLACE FUNCTION primgr.without_secrets(conninfo text) RETURNS text
LANGUAGE plpgsql IMMUTABLE STRICT SET search_path = pg_catalog, pg_temp AS $$
DECLARE
  kept CONSTANT text[] := '{host, hostaddr, port, user, dbname, connect_timeout, tcp_user_timeout,
    keepalives, keepalives_idle, keepalives_interval, keepalives_count,
    passfile, service, sslmode, sslcert, sslkey, sslrootcert, options}';
  setting CONSTANT text := $re$(\w+)\s*=\s*('(?:[^'\\]|\\.)*'|(?:[^\s'\\]|\\.)(?:[^\s\\]|\\.)*|$)$re$;
  uri text;
BEGIN
  IF octet_length(conninfo) > 8192 THEN
    RETURN NULL;
  ELSIF conninfo ~ '^postgres(ql)?://' THEN
    uri := regexp_replace(conninfo, '^(\w+://[^:@/]*):[^@/]*@', '\1@');
    -- Another @ means that a password was not percent-encoded, so its end is not known.
    IF split_part(uri, '?', 1) !~ '^\w+://([^:@/]*@)?[^@]*$' THEN
      RETURN NULL;
    END IF;
    RETURN concat_ws('?', split_part(uri, '?', 1), (
      SELECT string_agg(parameter, '&' ORDER BY n)
      FROM unnest(string_to_array(substring(uri FROM '\?(.*)'), '&')) WITH ORDINALITY AS p(parameter, n)
      WHERE split_part(parameter, '=', 1) = ANY (kept)));
  ELSIF regexp_replace(conninfo, setting, '', 'g') ~ '\S' THEN
    RETURN NULL;
  END IF;
  RETURN (SELECT string_agg(pair[1] || '=' || pair[2], ' ' ORDER BY n)
          FROM regexp_matches(conninfo, setting, 'g') WITH ORDINALITY AS s(pair, n)
          WHERE pair[1] = ANY (kept));
END $$;

CREATE OR REPLACE FUNCTION primgr.nodes()
RETURNS TABLE (node_id integer, upstream_node_id integer, active boolean, node_name text, type text,
               location text, priority integer, conninfo text, slot_name text, config_file text)
LANGUAGE sql STABLE SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
  SELECT node_id, upstream_node_id, active, node_name, type, location, priority,
         primgr.without_secrets(conninfo), slot_name, config_file
  FROM repmgr.nodes
$$;

CREATE OR REPLACE FUNCTION primgr.repmgrd_is_running() RETURNS boolean
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS 'SELECT repmgr.repmgrd_is_running()';

CREATE OR REPLACE FUNCTION primgr.repmgrd_is_paused() RETURNS boolean
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS 'SELECT repmgr.repmgrd_is_paused()';

CREATE OR REPLACE FUNCTION primgr.get_repmgrd_pid() RETURNS integer
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS 'SELECT repmgr.get_repmgrd_pid()';

CREATE OR REPLACE FUNCTION primgr.get_upstream_last_seen() RETURNS integer
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS 'SELECT repmgr.get_upstream_last_seen()';

CREATE OR REPLACE FUNCTION primgr.get_new_primary() RETURNS integer
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS 'SELECT repmgr.get_new_primary()';

-- PostgreSQL itself masks the password in the column conninfo.
CREATE OR REPLACE FUNCTION primgr.stat_wal_receiver() RETURNS SETOF pg_stat_wal_receiver
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS 'SELECT * FROM pg_stat_wal_receiver';

CREATE OR REPLACE FUNCTION primgr.stat_replication() RETURNS SETOF pg_stat_replication
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS 'SELECT * FROM pg_stat_replication';

-- Without the text of queries.
CREATE OR REPLACE FUNCTION primgr.stat_activity()
RETURNS TABLE (datname name, application_name text, backend_type text, backend_start timestamptz,
               wait_event_type text, wait_event text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
  SELECT datname, application_name, backend_type, backend_start, wait_event_type, wait_event
  FROM pg_stat_activity
$$;

-- On a standby that has been told to promote: what the promotion waits for, which is 'replay',
-- 'restore_command' or 'queries'. Otherwise ''. primgr --repair runs the same block by itself.
--
-- The request is a file until the startup process notices it. After that, PostgreSQL shows it in one
-- way only: pg_wal_replay_resume() fails. That function does nothing while replay is not paused, and
-- it is called only while the startup process is busy and has no WAL receiver.
CREATE OR REPLACE FUNCTION primgr.pending_promotion(OUT waits_for text)
LANGUAGE plpgsql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $promotion$
DECLARE
  startup record;
  is_pending boolean;
BEGIN
  waits_for := '';
  IF pg_is_in_recovery() THEN
    is_pending := EXISTS (
      SELECT FROM unnest(ARRAY['promote', current_setting('promote_trigger_file', true)]) AS file
      WHERE CASE WHEN file <> '' THEN (pg_stat_file(file, true)).size IS NOT NULL END);
    -- After the file, because the startup process may wake up and remove it in between.
    SELECT wait_event_type AS type, coalesce(wait_event, '') AS event INTO startup
    FROM pg_stat_activity WHERE backend_type = 'startup';
    IF NOT is_pending AND NOT EXISTS (SELECT FROM pg_stat_wal_receiver WHERE status <> 'connecting')
       AND startup.event !~ '^Recovery(WalStream|RetrieveRetryInterval|ApplyDelay|Pause)$'
       AND NOT EXISTS (SELECT FROM pg_settings
                       WHERE name ~ '^recovery_target(_lsn|_name|_time|_xid)?$' AND setting <> '') THEN
      BEGIN
        PERFORM pg_wal_replay_resume() WHERE NOT pg_is_wal_replay_paused();
      EXCEPTION WHEN object_not_in_prerequisite_state THEN
        is_pending := true;
      END;
    END IF;
    waits_for := CASE
      WHEN NOT is_pending THEN ''
      WHEN startup.type = 'Lock' OR startup.event ~ '^(RecoveryConflict|BufferPin|BufferCleanup)' THEN 'queries'
      -- PostgreSQL 13 and 14 have no wait event for restore_command.
      WHEN startup.event = 'RestoreCommand' OR (startup.event = ''
        AND current_setting('restore_command') <> ''
        AND pg_last_wal_replay_lsn() >= pg_last_wal_receive_lsn()) THEN 'restore_command'
      ELSE 'replay' END;
  END IF;
END $promotion$;

-- What goes wrong unnoticed: WAL waits for an archiver that fails or hangs; postgresql.auto.conf has
-- a value that repmgr would corrupt, or has corrupted; failover slots cannot be synchronized.
--
-- pg_file_settings logs each file of include_if_exists that is missing. A daemon without this schema
-- runs the body alone, so the body turns that off itself. The SET clause confines it to this call.
CREATE OR REPLACE FUNCTION primgr.faults(
  OUT archiver_fails boolean, OUT quoted_setting text, OUT lacks_dbname boolean)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET log_min_messages = fatal AS $$
  SELECT
    CASE WHEN current_setting('archive_mode') = 'always'
           OR current_setting('archive_mode') = 'on' AND NOT pg_is_in_recovery() THEN EXISTS (
      SELECT FROM pg_stat_archiver, pg_ls_archive_statusdir()
      WHERE name LIKE '%.ready' AND (last_failed_time > coalesce(last_archived_time, '-infinity')
        OR greatest(modification, last_archived_time, pg_postmaster_start_time()) < now() - interval '1 min'))
    END,
    (SELECT min(coalesce(name, 'line ' || sourceline)) FROM pg_file_settings
     WHERE (SELECT set_config('log_min_messages', 'fatal', true)) IS NOT NULL
       AND sourcefile LIKE '%/postgresql.auto.conf' AND (name IS NULL
       OR name <> 'primary_conninfo' AND translate(setting, chr(39) || chr(92), '') <> setting)),
    pg_is_in_recovery() AND current_setting('sync_replication_slots', true) = 'on'
      AND current_setting('primary_conninfo') !~ 'dbname *=|^postgres(ql)?://[^/]*/[^?]'
$$;

-- The settings that wait for a restart. pg_settings hides some from the role primgr, such as
-- shared_preload_libraries. PostgreSQL never clears pending_restart of a setting that is in no file
-- any more, so that counts only if a restart would bring back a different default. The log is turned
-- off as in faults().
CREATE OR REPLACE FUNCTION primgr.pending_restart() RETURNS SETOF text
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp SET log_min_messages = fatal AS $$
  SELECT name FROM pg_settings WHERE CASE WHEN pending_restart THEN
    source = 'configuration file' AND setting IS DISTINCT FROM boot_val
    OR lower(name) IN (SELECT lower(name) FROM pg_file_settings
                       WHERE (SELECT set_config('log_min_messages', 'fatal', true)) IS NOT NULL) END
$$;

-- ---- What a superuser calls

CREATE OR REPLACE FUNCTION primgr.store_keys(keys json) RETURNS void
LANGUAGE plpgsql STRICT SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  PERFORM set_config('primgr.new_keys', keys::text, true);
  REFRESH MATERIALIZED VIEW primgr.cluster_keys;
  PERFORM set_config('primgr.new_keys', '', true);
END $$;

-- Both functions generate the key in the server, so it appears in no statement and in no log. The
-- lock excludes a concurrent call.
CREATE OR REPLACE FUNCTION primgr.rotate_key() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  LOCK TABLE primgr.settings IN SHARE ROW EXCLUSIVE MODE;
  DECLARE
    keys json := (SELECT json_agg(k) FROM (
      SELECT coalesce(max(generation), 0) + 1 AS generation,
             translate(concat(gen_random_uuid(), gen_random_uuid()), '-', '') AS key
      FROM primgr.cluster_keys
      UNION ALL TABLE primgr.cluster_keys ORDER BY generation DESC LIMIT 3) AS k);
  BEGIN
    PERFORM primgr.store_keys(keys);
  END;
END $$;

CREATE OR REPLACE FUNCTION primgr.create_key() RETURNS void
LANGUAGE plpgsql SET search_path = pg_catalog, pg_temp AS $$
BEGIN
  LOCK TABLE primgr.settings IN SHARE ROW EXCLUSIVE MODE;
  IF NOT EXISTS (SELECT FROM primgr.cluster_keys) THEN
    PERFORM primgr.rotate_key();
  END IF;
END $$;

-- A schema of 2.15 has these, to grant the privileges that are revoked below.
DROP FUNCTION IF EXISTS primgr.allow_older_nodes(), primgr.disallow_older_nodes(),
  primgr.store_settings(boolean);

-- ---- Privileges

-- A function that uses an object of repmgr runs as the owner of that object, who can replace it.
DO $$
DECLARE
  item record;
BEGIN
  FOR item IN
    SELECT p.oid::regprocedure AS signature, coalesce(CASE
      WHEN p.proname = 'nodes' THEN (SELECT relowner FROM pg_class WHERE oid = 'repmgr.nodes'::regclass)
      -- repmgr's role could create a function with the name of any other one here.
      WHEN p.proname IN ('repmgrd_is_running', 'repmgrd_is_paused', 'get_repmgrd_pid',
                         'get_upstream_last_seen', 'get_new_primary')
      THEN (SELECT proowner FROM pg_proc WHERE oid = format('repmgr.%s()', p.proname)::regprocedure)
      END, 10)::regrole AS owner
    FROM pg_proc AS p WHERE p.oid = ANY ('{primgr.next_keys(), primgr.without_secrets(text),
      primgr.nodes(), primgr.repmgrd_is_running(), primgr.repmgrd_is_paused(),
      primgr.get_repmgrd_pid(), primgr.get_upstream_last_seen(), primgr.get_new_primary(),
      primgr.stat_wal_receiver(),
      primgr.stat_replication(), primgr.stat_activity(), primgr.pending_promotion(), primgr.faults(),
      primgr.pending_restart(), primgr.store_keys(json), primgr.rotate_key(), primgr.create_key()}'::regprocedure[])
  LOOP
    EXECUTE format('ALTER FUNCTION %s OWNER TO %s', item.signature, item.owner);
  END LOOP;
  -- These come from ALTER DEFAULT PRIVILEGES.
  FOR item IN SELECT DISTINCT grantee::regrole FROM pg_class, aclexplode(relacl)
               WHERE relnamespace = 'primgr'::regnamespace AND grantee NOT IN (0, 10) LOOP
    EXECUTE format('REVOKE ALL ON primgr.cluster_keys, primgr.settings FROM %s', item.grantee);
  END LOOP;
  -- Without the condition, REVOKE would print a warning.
  IF EXISTS (SELECT FROM pg_auth_members
             WHERE roleid = 'pg_read_all_stats'::regrole AND member = 'primgr'::regrole) THEN
    REVOKE pg_read_all_stats FROM primgr;
  END IF;
END $$;
REVOKE ALL ON SCHEMA repmgr FROM primgr;
REVOKE ALL ON repmgr.nodes FROM primgr;
REVOKE ALL ON SCHEMA primgr FROM PUBLIC;
REVOKE ALL ON primgr.cluster_keys, primgr.settings FROM PUBLIC;
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA primgr FROM PUBLIC;
-- These are no secrets. A role that could dump the database before needs the first two.
GRANT USAGE ON SCHEMA primgr TO PUBLIC;
GRANT SELECT ON primgr.settings TO PUBLIC;
GRANT EXECUTE ON FUNCTION primgr.without_secrets(text) TO PUBLIC;
GRANT USAGE ON SCHEMA primgr TO primgr;
GRANT SELECT ON primgr.cluster_keys, primgr.settings TO primgr;
GRANT EXECUTE ON FUNCTION primgr.nodes, primgr.repmgrd_is_running, primgr.repmgrd_is_paused,
  primgr.get_repmgrd_pid, primgr.get_upstream_last_seen, primgr.get_new_primary, primgr.stat_wal_receiver,
  primgr.stat_replication, primgr.stat_activity, primgr.pending_promotion, primgr.faults,
  primgr.pending_restart TO primgr;
-- The names of the WAL files show the timeline of a standby that replays from an archive.
GRANT EXECUTE ON FUNCTION pg_ls_waldir() TO primgr;
COMMENT ON SCHEMA primgr IS 'primgr schema version 1';
COMMIT;
