-- A published table without a replica identity refuses updates and deletes.
DECLARE
  keyless regclass;
BEGIN
  -- One table at a time: in an event trigger, each ALTER TABLE runs this block again.
  LOOP
    SELECT oid INTO keyless FROM pg_class t
    WHERE relkind = 'r' AND relpersistence = 'p' AND relreplident <> 'f'
      AND relnamespace::regnamespace::text NOT IN ('pg_catalog', 'information_schema', 'kalam_subscription')
      AND NOT EXISTS (
        SELECT FROM pg_index WHERE indrelid = t.oid AND indimmediate
          AND CASE relreplident WHEN 'd' THEN indisprimary ELSE indisreplident END);
    EXIT WHEN NOT FOUND;
    EXECUTE format('ALTER TABLE %s REPLICA IDENTITY FULL', keyless);
  END LOOP;
END
