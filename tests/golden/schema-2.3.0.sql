-- The schema as version 2.3.0 created it.

BEGIN;
SET LOCAL search_path = pg_catalog, pg_temp;
SET LOCAL client_min_messages = warning;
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

CREATE TABLE IF NOT EXISTS primgr.cluster_keys (
  generation integer PRIMARY KEY,
  key text NOT NULL
);

CREATE TABLE IF NOT EXISTS primgr.settings (
  only_row boolean PRIMARY KEY DEFAULT true CHECK (only_row),
  allow_older_nodes boolean NOT NULL DEFAULT false
);
INSERT INTO primgr.settings DEFAULT VALUES ON CONFLICT DO NOTHING;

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

CREATE OR REPLACE FUNCTION primgr.stat_wal_receiver() RETURNS SETOF pg_stat_wal_receiver
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS 'SELECT * FROM pg_stat_wal_receiver';

CREATE OR REPLACE FUNCTION primgr.stat_replication() RETURNS SETOF pg_stat_replication
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp
AS 'SELECT * FROM pg_stat_replication';

CREATE OR REPLACE FUNCTION primgr.stat_activity()
RETURNS TABLE (datname name, application_name text, backend_type text, backend_start timestamptz,
               wait_event_type text, wait_event text)
LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $$
  SELECT datname, application_name, backend_type, backend_start, wait_event_type, wait_event
  FROM pg_stat_activity
$$;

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

REVOKE ALL ON SCHEMA primgr FROM PUBLIC;
REVOKE ALL ON ALL TABLES IN SCHEMA primgr FROM PUBLIC;
REVOKE ALL ON ALL FUNCTIONS IN SCHEMA primgr FROM PUBLIC;
GRANT USAGE ON SCHEMA primgr TO primgr;
GRANT SELECT ON primgr.cluster_keys, primgr.settings TO primgr;
GRANT EXECUTE ON FUNCTION primgr.nodes, primgr.repmgrd_is_running, primgr.repmgrd_is_paused,
  primgr.get_repmgrd_pid, primgr.get_upstream_last_seen, primgr.stat_wal_receiver,
  primgr.stat_replication, primgr.stat_activity TO primgr;
GRANT EXECUTE ON FUNCTION pg_ls_waldir() TO primgr;
COMMENT ON SCHEMA primgr IS 'primgr schema version 1';
COMMIT;
