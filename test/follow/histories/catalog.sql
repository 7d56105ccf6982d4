-- One JSON object for each table of the application. See the type table.
SELECT json_build_object(
  'Schema', n.nspname, 'Name', t.relname,
  'Partitioned', t.relkind = 'p', 'Partition', t.relispartition, 'Unlogged', t.relpersistence = 'u',
  'Columns', (
    SELECT json_agg(json_build_object(
      'Name', a.attname, 'Type', format_type(a.atttypid, a.atttypmod),
      'Base', b.typname, 'Array', d.typcategory = 'A', 'Modifier', greatest(a.atttypmod, d.typtypmod),
      'NotNull', a.attnotnull OR d.typnotnull, 'Default', a.atthasdef, 'Generated', a.attgenerated <> '',
      'Serial', a.attidentity <> '' OR a.atthasdef AND EXISTS (
        SELECT FROM pg_attrdef WHERE (adrelid, adnum) = (t.oid, a.attnum) AND pg_get_expr(adbin, adrelid) LIKE 'nextval(%'),
      'Labels', CASE b.typtype WHEN 'e' THEN (
        SELECT json_agg(enumlabel ORDER BY enumsortorder) FROM pg_enum WHERE enumtypid = b.oid) END
    ) ORDER BY a.attnum)
    FROM pg_attribute a
    JOIN pg_type d ON d.oid = a.atttypid
    JOIN pg_type b ON b.oid = CASE WHEN d.typtype = 'd' THEN d.typbasetype WHEN d.typcategory = 'A' THEN d.typelem ELSE d.oid END
    WHERE a.attrelid = t.oid AND a.attnum > 0 AND NOT a.attisdropped),
  'References', (
    SELECT json_agg(json_build_object(
      'Parent', (SELECT relnamespace::regnamespace || '.' || relname FROM pg_class WHERE oid = k.confrelid),
      'From', ARRAY(SELECT (SELECT attname FROM pg_attribute WHERE (attrelid, attnum) = (k.conrelid, i)) FROM unnest(k.conkey) i),
      'To', ARRAY(SELECT (SELECT attname FROM pg_attribute WHERE (attrelid, attnum) = (k.confrelid, i)) FROM unnest(k.confkey) i)
    ) ORDER BY k.conname)
    FROM pg_constraint k WHERE k.conrelid = t.oid AND k.contype = 'f' AND k.conparentid = 0)
) AS definition
FROM pg_class t JOIN pg_namespace n ON n.oid = t.relnamespace
WHERE t.relkind IN ('r', 'p') AND t.relpersistence <> 't'
  AND n.nspname NOT IN ('pg_catalog', 'information_schema', 'histories', 'kalam_subscription')
ORDER BY n.nspname, t.relname
