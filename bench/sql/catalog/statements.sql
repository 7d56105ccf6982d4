-- The format is that of forum/statements.sql.

-- table-exists: model
SELECT c.relname FROM pg_class c LEFT JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE n.nspname = ANY (current_schemas(false)) AND c.relname = $1 AND c.relkind IN ('r', 'v', 'm');

-- column-names: model
SELECT a.attname FROM pg_attribute a JOIN pg_class c ON c.oid = a.attrelid
WHERE c.relname = $1 AND a.attnum > 0 ORDER BY a.attnum;

-- column-definitions: model
SELECT a.attname, format_type(a.atttypid, a.atttypmod), pg_get_expr(d.adbin, d.adrelid), a.attnotnull,
  t.typtype, col_description(a.attrelid, a.attnum)
FROM pg_attribute a LEFT JOIN pg_attrdef d ON a.attrelid = d.adrelid AND a.attnum = d.adnum
  LEFT JOIN pg_type t ON a.atttypid = t.oid
WHERE a.attrelid = $1::text::regclass AND a.attnum > 0 AND NOT a.attisdropped ORDER BY a.attnum;

-- standard-columns: model
SELECT column_name, data_type, is_nullable, column_default FROM information_schema.columns
WHERE table_schema = current_schema() AND table_name = $1 ORDER BY ordinal_position;

-- primary-key: model
SELECT a.attname
FROM (SELECT indrelid, indkey, generate_subscripts(indkey, 1) AS n FROM pg_index
  WHERE indrelid = $1::text::regclass AND indisprimary) i
  JOIN pg_attribute a ON a.attrelid = i.indrelid AND a.attnum = i.indkey[i.n]
ORDER BY i.n;

-- constraints: model
SELECT k.conname, pg_get_constraintdef(k.oid) FROM pg_constraint k JOIN pg_class c ON c.oid = k.conrelid
WHERE c.relname = $1 AND pg_table_is_visible(c.oid) ORDER BY k.conname;

-- type: jsonb
SELECT oid, typname, typarray FROM pg_type WHERE oid = to_regtype($1);

-- all-tables:
SELECT c.relname FROM pg_class c JOIN pg_namespace n ON n.oid = c.relnamespace
WHERE c.relkind = 'r' AND n.nspname = 'public' ORDER BY c.relname;
