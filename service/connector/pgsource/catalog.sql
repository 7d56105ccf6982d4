-- Describes some tables, their partition trees, their types and the publications as one JSON object.
-- It reads only catalogs, so it locks no table and sees one snapshot. pg_publication_tables, pg_partition_tree
-- and pg_get_expr with a relation would do neither. catalogQuery fills in the names in braces.
WITH RECURSIVE publications AS (
  SELECT p.*, p.xmin::text AS version, to_jsonb(p)->>'pubgencols' AS generated FROM pg_publication p WHERE {publication}
), published AS (
  SELECT c.oid FROM pg_class c
  WHERE c.relkind IN ('r', 'p') AND c.relpersistence = 'p' AND c.oid >= 16384
    AND (EXISTS (SELECT FROM publications WHERE puballtables)
      OR c.oid IN (SELECT r.prrelid FROM pg_publication_rel r JOIN publications p ON p.oid = r.prpubid)
      OR c.relnamespace IN (SELECT s.pnnspid FROM {schemas} s JOIN publications p ON p.oid = s.pnpubid))
), ancestors(oid) AS (
  {subjects}
  UNION SELECT i.inhparent FROM ancestors a JOIN pg_class c ON c.oid = a.oid AND c.relispartition JOIN pg_inherits i ON i.inhrelid = a.oid
), members AS (
  SELECT oid FROM ancestors
  UNION SELECT c.oid FROM members m JOIN pg_inherits i ON i.inhparent = m.oid JOIN pg_class c ON c.oid = i.inhrelid AND c.relispartition
), ranges AS (
  SELECT unnest(ARRAY[rngtypid, (to_jsonb(r)->>'rngmultitypid')::oid]) AS oid, rngsubtype FROM pg_range r
), types AS (
  SELECT a.atttypid AS oid FROM ancestors m JOIN pg_attribute a ON a.attrelid = m.oid AND a.attnum > 0 AND NOT a.attisdropped
  UNION SELECT part FROM types JOIN pg_type t ON t.oid = types.oid, LATERAL (
    SELECT t.typbasetype UNION ALL SELECT t.typelem
    UNION ALL SELECT atttypid FROM pg_attribute WHERE attrelid = t.typrelid AND attnum > 0 AND NOT attisdropped
    UNION ALL SELECT rngsubtype FROM ranges WHERE oid = t.oid) parts(part)
  WHERE part <> 0
)
SELECT json_build_object(
  'snapshot', pg_current_snapshot()::text,
  'locale', (
    SELECT json_build_object('collate', datcollate, 'ctype', datctype, 'provider', to_jsonb(d)->>'datlocprovider',
      'name', coalesce(to_jsonb(d)->>'datlocale', to_jsonb(d)->>'daticulocale'))
    FROM pg_database d WHERE datname = current_database()),
  'publications', ARRAY(
    SELECT json_build_object(
      'oid', p.oid::int8, 'name', p.pubname, 'version', p.version, 'all', p.puballtables, 'via_root', p.pubviaroot,
      'complete', p.pubinsert AND p.pubupdate AND p.pubdelete AND p.pubtruncate, 'generated', p.generated = 's',
      'schemas', (SELECT json_object_agg(s.pnnspid, s.oid::int8) FROM {schemas} s WHERE s.pnpubid = p.oid),
      'tables', (
        SELECT json_object_agg(r.prrelid, json_build_object(
          'oid', r.oid::int8, 'columns', to_jsonb(r)->'prattrs', 'filtered', to_jsonb(r)->>'prqual' IS NOT NULL))
        FROM pg_publication_rel r WHERE r.prpubid = p.oid AND r.prrelid IN (TABLE members)))
    FROM publications p),
  'types', (
    SELECT json_object_agg(t.oid, json_build_object(
      'schema', n.nspname, 'name', t.typname, 'kind', t.typtype, 'base', t.typbasetype::int8, 'modifier', t.typtypmod,
      'element', t.typelem::int8, 'is_array', t.typcategory = 'A' AND t.typstorage <> 'p',
      'subtype', (SELECT rngsubtype::int8 FROM ranges WHERE oid = t.oid),
      'labels', ARRAY(
        SELECT json_build_object('oid', e.oid::text, 'text', e.enumlabel, 'version', e.xmin::text)
        FROM pg_enum e WHERE e.enumtypid = t.oid ORDER BY e.enumsortorder),
      'last_number', (SELECT relnatts FROM pg_class WHERE oid = t.typrelid),
      'fields', ARRAY(
        SELECT json_build_object('number', attnum, 'type', atttypid::int8) FROM pg_attribute
        WHERE attrelid = t.typrelid AND attnum > 0 AND NOT attisdropped ORDER BY attnum)))
    FROM types JOIN pg_type t USING (oid) JOIN pg_namespace n ON n.oid = t.typnamespace),
  'relations', ARRAY(
    SELECT json_build_object(
      'oid', c.oid::int8, 'namespace', n.oid::int8, 'schema', n.nspname, 'name', c.relname, 'version', c.xmin::text,
      'partitioned', c.relkind = 'p', 'publishable', c.relkind IN ('r', 'p') AND c.relpersistence = 'p',
      'parent', i.inhparent::int8, 'attached', i.xmin::text, 'bound', pg_get_expr(c.relpartbound, 0),
      'partition_column', (
        SELECT partattrs[0] FROM pg_partitioned_table JOIN pg_opclass o ON o.oid = partclass[0]
        WHERE partrelid = c.oid AND partnatts = 1 AND o.opcdefault AND NOT EXISTS (SELECT FROM pg_collation WHERE oid = partcollation[0] AND NOT collisdeterministic)),
      'placed', (SELECT d.xmin::text FROM pg_depend d WHERE d.classid = 'pg_class'::regclass AND d.objid = c.oid AND d.refclassid = 'pg_namespace'::regclass),
      -- ATTACH updates the rows of all columns, and nothing updates those of system columns.
      'born', c.relispartition AND EXISTS (
        SELECT FROM pg_attribute a JOIN pg_attribute s ON s.attrelid = c.oid AND s.attnum = -1
        WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped AND a.xmin = s.xmin AND a.cmin = s.cmin),
      'empty', {empty},
      'readable', has_schema_privilege(n.oid, 'USAGE') AND has_any_column_privilege(c.oid, 'SELECT') AND NOT row_security_active(c.oid),
      'identity', c.relreplident, 'file', c.relfilenode::int8, 'last_number', c.relnatts, 'estimate', greatest(c.reltuples, 0),
      'key', (
        SELECT json_build_object(
          'object', coalesce((SELECT k.oid FROM pg_constraint k WHERE k.conrelid = c.oid AND k.conindid = x.indexrelid AND k.contype IN ('p', 'u')), x.indexrelid)::int8,
          'version', x.xmin::text, 'columns', array_agg(a.attname ORDER BY k.place),
          'ascending', every(x.indoption[k.place - 1] = 0 AND x.indcollation[k.place - 1] = a.attcollation AND o.opcdefault))
        FROM pg_index x, unnest(x.indkey) WITH ORDINALITY k(number, place), pg_attribute a, pg_opclass o
        WHERE x.indrelid = c.oid AND x.indisvalid AND x.indimmediate AND CASE WHEN c.relreplident = 'i' THEN x.indisreplident ELSE x.indisprimary END
          AND k.place <= x.indnkeyatts AND a.attrelid = c.oid AND a.attnum = k.number AND o.oid = x.indclass[k.place - 1]
        GROUP BY x.indexrelid, x.xmin::text),
      'columns', ARRAY(
        SELECT CASE WHEN c.relispartition THEN json_build_object('name', a.attname, 'number', a.attnum, 'version', a.xmin::text, 'missing', m.missing)
        ELSE json_build_object(
          'name', a.attname, 'number', a.attnum, 'version', a.xmin::text, 'missing', m.missing,
          'type', a.atttypid::int8, 'modifier', a.atttypmod, 'dimensions', a.attndims,
          'collation', (SELECT collname FROM pg_collation WHERE oid = a.attcollation AND oid <> 100),
          'not_null', a.attnotnull AND NOT EXISTS (
            SELECT FROM pg_constraint k WHERE k.conrelid = c.oid AND k.contype = 'n' AND k.conkey[1] = a.attnum AND NOT k.convalidated),
          'generated', a.attgenerated <> '', 'stored', a.attgenerated = 's',
          'default', CASE WHEN a.attgenerated = '' THEN pg_get_expr(d.adbin, 0) ELSE {formula} END,
          'formula', CASE WHEN a.attgenerated <> '' THEN d.oid::int8 END,
          'collated', a.attgenerated <> '' AND d.adbin::text ~ ':(varcollid|collOid) (?!0 |100 )',
          'inputs', CASE WHEN a.attgenerated <> '' THEN ARRAY(SELECT v[1]::int FROM regexp_matches(d.adbin::text, ':varattno (\d+)', 'g') v) END,
          'text_functions', CASE WHEN a.attgenerated <> '' THEN ARRAY(
            SELECT coalesce((SELECT CASE WHEN prosrc ~ 'regex' THEN 'regex' ELSE proname END FROM pg_proc WHERE oid = f[1]::oid), 'least')
            FROM regexp_matches(d.adbin::text, '(?:funcid (\d+)|MINMAXEXPR) [^{}]*:inputcollid [1-9]', 'g') f) END,
          'sequence', (
            SELECT json_build_object('schema', qn.nspname, 'name', q.relname, 'increment', s.seqincrement, 'owned', u.owned)
            FROM (
              SELECT objid AS oid, true AS owned FROM pg_depend
              WHERE refclassid = 'pg_class'::regclass AND refobjid = c.oid AND refobjsubid = a.attnum AND classid = 'pg_class'::regclass
              UNION ALL SELECT refobjid, false FROM pg_depend WHERE classid = 'pg_attrdef'::regclass AND objid = d.oid AND refclassid = 'pg_class'::regclass
            ) u
            JOIN pg_sequence s ON s.seqrelid = u.oid JOIN pg_class q ON q.oid = u.oid JOIN pg_namespace qn ON qn.oid = q.relnamespace
            ORDER BY u.owned DESC LIMIT 1)) END
        FROM pg_attribute a
        LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
        CROSS JOIN LATERAL (SELECT CASE WHEN a.atthasmissing THEN a.attmissingval::text END AS missing) m
        WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum))
    FROM members JOIN pg_class c USING (oid)
    JOIN pg_namespace n ON n.oid = c.relnamespace
    LEFT JOIN pg_inherits i ON i.inhrelid = c.oid AND c.relispartition
    ORDER BY c.oid))
