-- Describes the published relations and all members of their partition trees, as one JSON object each.
-- The arguments are a list of publication names, and pg_publication_namespace or its substitute.
-- The OID and the xmin of a catalog row reveal a change even if it has been reversed.
WITH RECURSIVE listed AS (
  SELECT c.oid, t.pubname, to_jsonb(t) AS entry -- before PostgreSQL 15, the view lacks two columns
  FROM pg_publication_tables t
  JOIN pg_namespace n ON n.nspname = t.schemaname
  JOIN pg_class c ON c.relnamespace = n.oid AND c.relname = t.tablename
  WHERE t.pubname IN (%[1]s)
  UNION ALL -- the view omits a partitioned table without partitions
  SELECT c.oid, p.pubname, '{}' FROM pg_class c, pg_publication p
  WHERE c.relkind = 'p' AND NOT c.relispartition AND c.relpersistence = 'p' AND p.pubname IN (%[1]s) AND NOT p.pubviaroot
    AND NOT EXISTS (SELECT FROM pg_partition_tree(c.oid) WHERE isleaf)
    AND (p.puballtables OR (p.oid, c.oid) IN (SELECT prpubid, prrelid FROM pg_publication_rel)
      OR (p.oid, c.relnamespace) IN (SELECT s.pnpubid, s.pnnspid FROM %[2]s s))
), published AS (
  SELECT c.oid, c.entry,
         p.pubinsert AND p.pubupdate AND p.pubdelete AND p.pubtruncate AS complete,
         concat_ws(' ', p.oid, p.xmin,
           (SELECT string_agg(r.oid::text, ' ' ORDER BY r.oid) FROM pg_publication_rel r WHERE r.prpubid = p.oid AND r.prrelid = ANY(l.line)),
           (SELECT string_agg(s.oid::text, ' ' ORDER BY s.oid) FROM %[2]s s
            WHERE s.pnpubid = p.oid AND s.pnnspid IN (SELECT relnamespace FROM pg_class WHERE oid = ANY(l.line)))) AS basis
  FROM listed c
  JOIN pg_publication p ON p.pubname = c.pubname
  CROSS JOIN LATERAL (SELECT c.oid || ARRAY(SELECT relid::oid FROM pg_partition_ancestors(c.oid)) AS line) l
), members AS (
  SELECT oid, array_agg(basis) AS basis, bool_or(complete) AS complete, (array_agg(entry->'attnames'))[1] AS names,
         CASE WHEN every(entry->>'rowfilter' IS NOT NULL) THEN string_agg('(' || (entry->>'rowfilter') || ')', ' OR ') END AS filter
  FROM published GROUP BY oid
), relations AS (
  SELECT oid FROM members
  UNION SELECT relid FROM (SELECT DISTINCT pg_partition_root(oid) AS root FROM members) roots, pg_partition_tree(root)
), domains AS (
  SELECT oid, typbasetype AS base, typtypmod AS modifier FROM pg_type WHERE typtype = 'd'
  UNION ALL SELECT d.oid, t.typbasetype, t.typtypmod FROM domains d JOIN pg_type t ON t.oid = d.base AND t.typtype = 'd'
), bases AS (
  SELECT d.* FROM domains d JOIN pg_type t ON t.oid = d.base AND t.typtype <> 'd'
)
SELECT json_build_object(
  'oid', c.oid::int8, 'schema', n.nspname, 'name', c.relname, 'partitioned', c.relkind = 'p',
  'ancestors', ARRAY(SELECT relid::oid::int8 FROM pg_partition_ancestors(c.oid) WHERE relid <> c.oid),
  'root', pg_partition_root(c.oid)::oid::int8, 'bound', pg_get_partition_constraintdef(c.oid),
  'attached', (SELECT i.xmin::text FROM pg_inherits i WHERE i.inhrelid = c.oid AND c.relispartition),
  'membership', concat_ws(' ',
    (SELECT string_agg(i.xmin::text, ' ' ORDER BY i.inhrelid) FROM pg_inherits i WHERE i.inhrelid = ANY(l.line) AND c.relispartition),
    (SELECT string_agg(d.xmin::text, ' ' ORDER BY d.objid) FROM pg_depend d
     WHERE d.classid = 'pg_class'::regclass AND d.objid = ANY(l.line) AND d.refclassid = 'pg_namespace'::regclass
       AND d.refobjid IN (SELECT s.pnnspid FROM %[2]s s JOIN pg_publication p ON p.oid = s.pnpubid WHERE p.pubname IN (%[1]s)))),
  'basis', m.basis, 'complete', m.complete, 'names', m.names, 'filter', m.filter, 'version', c.xmin::text,
  'readable', has_schema_privilege(n.oid, 'USAGE') AND has_any_column_privilege(c.oid, 'SELECT') AND NOT row_security_active(c.oid),
  'identity', c.relreplident, 'file', c.relfilenode::int8, 'last_number', c.relnatts, 'estimate', greatest(c.reltuples, 0),
  'key', (
    SELECT ARRAY(
      SELECT a.attname FROM unnest(i.indkey) WITH ORDINALITY k(number, place)
      JOIN pg_attribute a ON a.attrelid = c.oid AND a.attnum = k.number WHERE k.place <= i.indnkeyatts ORDER BY k.place)
    FROM pg_index i WHERE i.indrelid = c.oid AND i.indisvalid AND i.indimmediate
      AND CASE WHEN c.relreplident = 'i' THEN i.indisreplident ELSE i.indisprimary END),
  'columns', ARRAY(
    SELECT json_build_object(
      'name', a.attname, 'number', a.attnum, 'version', a.xmin::text, 'type', a.atttypid::int8, 'modifier', a.atttypmod,
      'base', t.oid::int8, 'base_modifier', coalesce(b.modifier, a.atttypmod), 'is_array', t.typcategory = 'A' AND t.typstorage <> 'p',
      'dimensions', a.attndims,
      'labels', (SELECT json_object_agg(e.oid, e.enumlabel) FROM pg_enum e WHERE e.enumtypid IN (t.oid, t.typelem)),
      'fields', (
        SELECT string_agg(f.attnum::text, ' ' ORDER BY f.attnum) FROM pg_type o JOIN pg_attribute f ON f.attrelid = o.typrelid
        WHERE o.oid IN (t.oid, t.typelem) AND f.attnum > 0 AND NOT f.attisdropped),
      'formula', CASE WHEN a.attgenerated <> '' THEN d.oid::int8 END,
      'collated', a.attgenerated <> '' AND d.adbin::text ~ ':(varcollid|collOid) (?!0 |100 )',
      'not_null', a.attnotnull AND NOT EXISTS (
        SELECT FROM pg_constraint k WHERE k.conrelid = c.oid AND k.contype = 'n' AND k.conkey[1] = a.attnum AND NOT k.convalidated),
      'generated', a.attgenerated <> '', 'default', pg_get_expr(d.adbin, d.adrelid),
      'missing', CASE WHEN a.atthasmissing THEN (a.attmissingval::text::text[])[1] END,
      'sequence', (
        SELECT json_build_object('schema', qn.nspname, 'name', q.relname, 'increment', s.seqincrement, 'owned', u.owned)
        FROM (
          SELECT objid AS oid, true AS owned FROM pg_depend
          WHERE refclassid = 'pg_class'::regclass AND refobjid = c.oid AND refobjsubid = a.attnum AND classid = 'pg_class'::regclass
          UNION ALL SELECT refobjid, false FROM pg_depend WHERE classid = 'pg_attrdef'::regclass AND objid = d.oid AND refclassid = 'pg_class'::regclass
        ) u
        JOIN pg_sequence s ON s.seqrelid = u.oid JOIN pg_class q ON q.oid = u.oid JOIN pg_namespace qn ON qn.oid = q.relnamespace
        ORDER BY u.owned DESC LIMIT 1))
    FROM pg_attribute a
    LEFT JOIN bases b ON b.oid = a.atttypid
    JOIN pg_type t ON t.oid = coalesce(b.base, a.atttypid)
    LEFT JOIN pg_attrdef d ON d.adrelid = a.attrelid AND d.adnum = a.attnum
    WHERE a.attrelid = c.oid AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum))
FROM relations r
JOIN pg_class c ON c.oid = r.oid
JOIN pg_namespace n ON n.oid = c.relnamespace
CROSS JOIN LATERAL (SELECT c.oid || ARRAY(SELECT relid::oid FROM pg_partition_ancestors(c.oid)) AS line) l
LEFT JOIN members m ON m.oid = c.oid
ORDER BY c.oid
