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
-- This file takes no privilege away, and creates no cluster key. doc/security.md describes the four
-- functions at its end, which do that.

BEGIN;
SET LOCAL search_path = pg_catalog, pg_temp;
SET LOCAL client_min_messages = warning;
-- Excludes a concurrent run of this file. It blocks neither readers nor repmgr.
LOCK TABLE repmgr.nodes IN SHARE UPDATE EXCLUSIVE MODE;
CREATE SCHEMA IF NOT EXISTS primgr;

DO $$
BEGIN
  IF NOT (SELECT rolsuper FROM pg_namespace JOIN pg_roles AS r ON r.oid = nspowner
          WHERE nspname = 'primgr') THEN
    RAISE 'the schema primgr does not belong to a superuser: rename or drop it';
  END IF;
  IF NOT EXISTS (SELECT FROM pg_roles WHERE rolname = 'primgr') THEN
    CREATE ROLE primgr;
  END IF;
  EXECUTE format('GRANT CONNECT ON DATABASE %I TO primgr', current_database());
END $$;
ALTER ROLE primgr LOGIN;

-- ---- What the role reads

-- The keys with which the nodes authenticate each other. The highest generation is the newest.
CREATE TABLE IF NOT EXISTS primgr.cluster_keys (
  generation integer PRIMARY KEY,
  key text NOT NULL
);

-- It has exactly one row.
CREATE TABLE IF NOT EXISTS primgr.settings (
  only_row boolean PRIMARY KEY DEFAULT true CHECK (only_row),
  allow_older_nodes boolean NOT NULL DEFAULT false
);
INSERT INTO primgr.settings DEFAULT VALUES ON CONFLICT DO NOTHING;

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
    SELECT wait_event_type AS type, coalesce(wait_event, '') AS event INTO startup
    FROM pg_stat_activity WHERE backend_type = 'startup';
    is_pending := EXISTS (
      SELECT FROM unnest(ARRAY['promote', current_setting('promote_trigger_file', true)]) AS file
      WHERE CASE WHEN file <> '' THEN (pg_stat_file(file, true)).size IS NOT NULL END);
    IF NOT is_pending AND NOT EXISTS (SELECT FROM pg_stat_wal_receiver)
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
      WHEN startup.type IN ('Lock', 'BufferPin') OR startup.event ~ '^RecoveryConflict' THEN 'queries'
      -- PostgreSQL 13 and 14 have no wait event for restore_command.
      WHEN startup.event = 'RestoreCommand' OR (startup.event = ''
        AND current_setting('restore_command') <> ''
        AND pg_last_wal_replay_lsn() >= pg_last_wal_receive_lsn()) THEN 'restore_command'
      ELSE 'replay' END;
  END IF;
END $promotion$;

-- ---- What a superuser calls

-- Both functions generate the key in the server, so it appears in no statement and in no log.
CREATE OR REPLACE FUNCTION primgr.rotate_key() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  LOCK TABLE primgr.cluster_keys IN SHARE ROW EXCLUSIVE MODE;
  INSERT INTO primgr.cluster_keys
  SELECT coalesce(max(generation), 0) + 1, translate(concat(gen_random_uuid(), gen_random_uuid()), '-', '')
  FROM primgr.cluster_keys;
  DELETE FROM primgr.cluster_keys
  WHERE generation <= (SELECT max(generation) - 3 FROM primgr.cluster_keys);
$$;

CREATE OR REPLACE FUNCTION primgr.create_key() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  LOCK TABLE primgr.cluster_keys IN SHARE ROW EXCLUSIVE MODE;
  SELECT primgr.rotate_key() WHERE NOT EXISTS (SELECT FROM primgr.cluster_keys);
$$;

-- Before a downgrade: stops enforcing authentication, and grants what primgr 2.2 and earlier need.
CREATE OR REPLACE FUNCTION primgr.allow_older_nodes() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp AS $$
  GRANT USAGE ON SCHEMA repmgr TO primgr;
  GRANT SELECT ON repmgr.nodes TO primgr;
  GRANT pg_read_all_stats TO primgr;
  UPDATE primgr.settings SET allow_older_nodes = true;
$$;

CREATE OR REPLACE FUNCTION primgr.disallow_older_nodes() RETURNS void
LANGUAGE sql SET search_path = pg_catalog, pg_temp SET client_min_messages = error AS $$
  REVOKE ALL ON SCHEMA repmgr FROM primgr;
  REVOKE ALL ON repmgr.nodes FROM primgr;
  REVOKE pg_read_all_stats FROM primgr;
  UPDATE primgr.settings SET allow_older_nodes = false;
$$;

-- ---- Privileges

REVOKE ALL ON SCHEMA primgr FROM PUBLIC;
REVOKE ALL ON ALL TABLES IN SCHEMA primgr FROM PUBLIC;
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA primgr FROM PUBLIC;
GRANT USAGE ON SCHEMA primgr TO primgr;
GRANT SELECT ON primgr.cluster_keys, primgr.settings TO primgr;
GRANT EXECUTE ON FUNCTION primgr.nodes, primgr.repmgrd_is_running, primgr.repmgrd_is_paused,
  primgr.get_repmgrd_pid, primgr.get_upstream_last_seen, primgr.stat_wal_receiver,
  primgr.stat_replication, primgr.stat_activity, primgr.pending_promotion TO primgr;
-- The names of the WAL files show the timeline of a standby that replays from an archive.
GRANT EXECUTE ON FUNCTION pg_ls_waldir() TO primgr;
COMMENT ON SCHEMA primgr IS 'primgr schema version 1';
COMMIT;
