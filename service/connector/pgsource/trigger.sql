-- An event trigger that writes the changes of published tables into the WAL, for Kalam's subscriptions.
-- It needs PostgreSQL 15 or later and a superuser. Running it again updates it. To remove it:
--   DROP SCHEMA kalam_subscription CASCADE;
BEGIN;
SET LOCAL client_min_messages = warning;
DROP SCHEMA IF EXISTS kalam_subscription CASCADE;
CREATE SCHEMA kalam_subscription;
GRANT USAGE ON SCHEMA kalam_subscription TO PUBLIC;

-- Any role can write a message into the WAL. Only those of this trigger have the value of this sequence.
CREATE SEQUENCE kalam_subscription.secret;
DO $do$
DECLARE grantee text;
BEGIN
  PERFORM setval('kalam_subscription.secret', ('x' || left(md5(gen_random_uuid()::text), 15))::bit(60)::int8 + 1);
  FOR grantee IN -- of default privileges
    SELECT CASE a.grantee WHEN 0 THEN 'PUBLIC' ELSE a.grantee::regrole::text END
    FROM pg_class c, aclexplode(c.relacl) a WHERE c.oid = 'kalam_subscription.secret'::regclass AND a.grantee <> c.relowner
  LOOP
    EXECUTE 'REVOKE ALL ON SEQUENCE kalam_subscription.secret FROM ' || grantee;
  END LOOP;
END $do$;

CREATE FUNCTION kalam_subscription.key() RETURNS bigint LANGUAGE sql SECURITY DEFINER SET search_path = pg_catalog, pg_temp AS $key$
  SELECT last_value FROM kalam_subscription.secret WHERE EXISTS (
    SELECT FROM pg_roles
    WHERE rolname = session_user AND (rolreplication OR rolsuper) OR rolname = 'rds_replication' AND pg_has_role(session_user, oid, 'MEMBER'))
$key$;
GRANT EXECUTE ON FUNCTION kalam_subscription.key TO PUBLIC;

CREATE FUNCTION kalam_subscription.announce() RETURNS event_trigger LANGUAGE plpgsql SECURITY DEFINER
SET search_path = pg_catalog, pg_temp SET lock_timeout = '1ms' SET jit = off SET plan_cache_mode = force_generic_plan
SET DateStyle = ISO SET IntervalStyle = postgres SET TimeZone = UTC SET extra_float_digits = 3 SET bytea_output = hex
SET standard_conforming_strings = on SET quote_all_identifiers = off AS $announce$
DECLARE
  changed oid[];
  dropped json;
  described json;
BEGIN
  IF tg_event = 'sql_drop' THEN
    SELECT json_agg(json_build_object('relation', objid::int8, 'column', objsubid)) INTO dropped
    FROM pg_event_trigger_dropped_objects() WHERE object_type IN ('table', 'table column') AND NOT is_temporary AND EXISTS (TABLE pg_publication);
  ELSE
    SELECT array_agg(DISTINCT c.oid) INTO changed FROM pg_event_trigger_ddl_commands() e, LATERAL (
      SELECT e.objid WHERE e.classid = 'pg_class'::regclass
      UNION ALL SELECT a.attrelid FROM pg_type t JOIN pg_attribute a ON a.atttypid IN (t.oid, t.typarray)
      WHERE e.classid = 'pg_type'::regclass AND t.oid = e.objid) r(oid)
    JOIN pg_class c ON c.oid = r.oid AND c.relkind IN ('r', 'p') AND c.relpersistence <> 't'
    JOIN pg_class root ON root.oid = coalesce(pg_partition_root(c.oid), c.oid)
    WHERE (c.relkind = 'p' OR NOT c.relispartition) -- describing all partitions for each one would be slow
      AND (EXISTS (SELECT FROM pg_publication WHERE puballtables)
        OR root.oid IN (SELECT coalesce(pg_partition_root(prrelid)::oid, prrelid) FROM pg_publication_rel)
        OR root.relnamespace IN (SELECT pnnspid FROM pg_publication_namespace));
    IF changed IS NOT NULL THEN
      described := (
{catalog});
    END IF;
  END IF;
  IF dropped IS NOT NULL OR described IS NOT NULL THEN
    PERFORM pg_logical_emit_message(true, 'kalam 1 ' || (SELECT last_value FROM kalam_subscription.secret),
      json_strip_nulls(json_build_object('creates', tg_tag = 'CREATE TABLE', 'changed', changed::int8[], 'dropped', dropped, 'catalog', described))::text);
    -- Decoding orders a message of a subtransaction by its end, where the next change can overtake it.
    PERFORM pg_logical_emit_message(true, 'kalam', '');
  END IF;
EXCEPTION WHEN OTHERS THEN -- a migration must not fail; Kalam finds the change in the catalog instead
  RAISE LOG 'kalam_subscription.announce: %', sqlerrm;
END $announce$;

CREATE EVENT TRIGGER kalam_subscription_drop ON sql_drop EXECUTE FUNCTION kalam_subscription.announce();
CREATE EVENT TRIGGER kalam_subscription_change ON ddl_command_end WHEN TAG IN ('CREATE TABLE', 'ALTER TABLE', 'ALTER TYPE')
  EXECUTE FUNCTION kalam_subscription.announce();
ALTER EVENT TRIGGER kalam_subscription_drop ENABLE ALWAYS;
ALTER EVENT TRIGGER kalam_subscription_change ENABLE ALWAYS;
COMMIT;
