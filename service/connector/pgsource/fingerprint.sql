-- Returns the snapshot, and a text that changes with any catalog row that catalog.sql reads.
WITH relations AS (
  SELECT oid, xmin FROM pg_class WHERE oid >= 16384 AND relkind IN ('r', 'p', 'c', 'S') AND relpersistence <> 't'
), versions(xmin) AS (
  SELECT xmin FROM relations
  UNION ALL SELECT xmin FROM pg_attribute WHERE attrelid IN (SELECT oid FROM relations) AND attnum > 0
  UNION ALL SELECT xmin FROM pg_attrdef WHERE adrelid IN (SELECT oid FROM relations)
  UNION ALL SELECT xmin FROM pg_index WHERE indrelid IN (SELECT oid FROM relations) AND (indisprimary OR indisreplident)
  UNION ALL SELECT xmin FROM pg_inherits
  UNION ALL SELECT xmin FROM pg_type WHERE typtype IN ('d', 'e')
  UNION ALL SELECT xmin FROM pg_enum
  UNION ALL SELECT xmin FROM pg_namespace WHERE nspname !~ '^pg_'
  UNION ALL SELECT xmin FROM pg_event_trigger
  UNION ALL SELECT xmin FROM pg_publication
  UNION ALL SELECT xmin FROM pg_publication_rel
  UNION ALL SELECT xmin FROM {schemas} s
)
SELECT pg_current_snapshot(), concat_ws(' ', count(*), sum(hashtextextended(xmin::text, 0))) FROM versions
