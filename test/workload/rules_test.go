package workload

// schema creates the tables of a workload. The planner treats big as too large to scan
// without DuckDB. The columns x and y can be renamed, converted and dropped.
const schema = `
	CREATE TABLE big (id int PRIMARY KEY, g int, n numeric(10,2), t text, tags text[], edits int DEFAULT 0, x bigint, y text);
	CREATE TABLE small (id int PRIMARY KEY, g int, n numeric, t text, tags text[], edits int DEFAULT 0, x smallint, y text);
	INSERT INTO big (id, g, n, t, tags, x, y)
		SELECT i, nullif(i % 11, 10), i % 500 * 0.37, 't' || i % 7, ARRAY['t' || i % 5, 'u' || i % 97], nullif(i % 13, 0), 'y' || i % 3
		FROM generate_series(1, 2400) i;
	INSERT INTO small (id, g, n, t, tags, x, y)
		SELECT i, nullif(i % 9, 8), i * 1.01, 't' || i % 4, ARRAY['t' || i % 3], nullif(i % 5, 0), nullif('y' || i % 4, 'y0')
		FROM generate_series(1, 40) i;
	CREATE TABLE effects (cause text, id int);
	CREATE FUNCTION send(i int) RETURNS boolean LANGUAGE plpgsql AS $$ BEGIN
		INSERT INTO effects VALUES ('send', i); RETURN true; END $$;
	CREATE FUNCTION count_edit() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		NEW.edits := OLD.edits + 1; RETURN NEW; END $$;
	CREATE FUNCTION skip_some() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		IF NEW.g = 3 THEN RETURN NULL; END IF; RETURN NEW; END $$;
	CREATE FUNCTION note_row() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		INSERT INTO effects VALUES (TG_TABLE_NAME || ' ' || TG_OP, coalesce(NEW.id, OLD.id)); RETURN NULL; END $$;
	CREATE FUNCTION note_rows() RETURNS trigger LANGUAGE plpgsql AS $$ BEGIN
		INSERT INTO effects SELECT TG_TABLE_NAME || ' statement', count(*) FROM changed; RETURN NULL; END $$`

// rules generates the statements of a workload. @ is a table with the alias a, and ^ a table
// with the alias o. See workload.column for the symbols that stand for columns. No outcome depends
// on the order in which a statement visits rows, and no number is divided.
var rules = map[string][]string{
	"digit":      {"0", "1", "2", "3", "4", "5", "7", "9"},
	"id":         {"1{digit}", "2{digit}", "3{digit}", "4{digit}", "{digit}", "1{digit}{digit}{digit}", "24{digit}{digit}"},
	"word":       {"'t1'", "'t2'", "'t{digit}'", "'y1'", "'u1{digit}'"},
	"comparison": {"<", "<=", ">", ">=", "<>", "="},
	"operator":   {"+", "-", "*"},

	"constant": {"{digit}", "{digit}", "{digit}.{digit}5", "{id}::bigint"},
	"number": {
		"{a.number}", "{a.number}", "{a.number} {operator} {constant}", "{a.number} {operator} {a.number}", "abs({a.number} - 5)", "round({a.number} * 0.5)",
		"coalesce({a.number}, {constant})", "greatest({a.number}, {a.number})", "nullif({a.number}, {digit})", "length({a.text})",
		"CASE WHEN {test} THEN {a.number} ELSE {constant} END",
	},
	"string": {"{a.text}", "{a.text}", "upper({a.text})", "left({a.text} || {a.text}, 3)", "coalesce({a.text}, {word})", "a.tags[1]", "a.g::text"},
	"test": {
		"a.g = {digit}", "a.g IN ({digit}, {digit})", "a.id % 50 = {digit}", "a.id = {id}", "a.id BETWEEN {id} AND {id}", "{a.number} {comparison} {constant}",
		"{a.number} IS NULL", "{a.text} = {word}", "{a.text} LIKE '_{digit}%'", "{word} = ANY (a.tags)", "{a.number} {comparison} {a.number}",
		"{a.text} IS DISTINCT FROM {word}",
	},
	"filter": {"{test}", "{test}", "{test} AND {test}", "({test} OR {test})", "NOT ({test})", "{number} {comparison} {constant}"},
	"few":    {"a.id = {id}", "a.id % 100 = {digit}", "a.id < {digit} AND {filter}", "'u1{digit}' = ANY (a.tags)", "a.g = {digit} AND a.id % 20 < 2"},
	"where": {
		"{filter}", "{filter}", "{filter} AND EXISTS (SELECT FROM ^ o WHERE o.id = a.g AND {o.number} > {digit})",
		"NOT EXISTS (SELECT FROM ^ o WHERE o.id = a.id + {digit})", "{a.number} IN (SELECT {o.number} FROM ^ o WHERE o.id < {id})",
		"a.g NOT IN (SELECT o.g FROM ^ o WHERE o.id < {digit})", "{a.number} > (SELECT min({o.number}) FROM ^ o WHERE o.id = a.g)",
	},
	"aggregate": {"count(*)", "count({a.number})", "sum({number})", "sum({a.number})", "min({a.number})", "max({number})", "count(*) FILTER (WHERE {test})"},
	"join":      {"JOIN", "JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"},
	"set":       {"UNION", "UNION ALL", "EXCEPT", "INTERSECT"},

	// Materialized views and live queries can follow these.
	"watched": {
		"SELECT a.id, {number} AS v, {string} AS w FROM @ a WHERE {filter}",
		"SELECT a.g, {aggregate} AS v, {aggregate} AS w FROM @ a WHERE {filter} GROUP BY a.g",
		"SELECT {aggregate} AS v, max({a.text}) AS w FROM @ a",
		"SELECT a.id, {number} AS v, {o.number} AS w FROM @ a {join} ^ o ON o.id = a.g WHERE {filter}",
		"SELECT o.t, {aggregate} AS v FROM @ a JOIN ^ o ON o.id = a.g GROUP BY o.t",
		"SELECT a.id, {a.number} AS v FROM @ a WHERE {filter} ORDER BY 2 DESC, 1 LIMIT 1{digit}",
		"SELECT a.id, {a.text} AS w FROM @ a WHERE EXISTS (SELECT FROM ^ o WHERE o.id = a.g AND {o.number} > {digit})",
		"SELECT sum({a.number}) AS v FROM @ a UNION ALL SELECT sum({o.number}) FROM ^ o",
	},
	"query": {
		"{watched}", "{watched}", "SELECT * FROM @ a WHERE {where}", "SELECT DISTINCT {number}, {string} FROM @ a WHERE {where}",
		"SELECT {string}, {aggregate}, count(DISTINCT {a.number}) FROM @ a WHERE {where} GROUP BY 1 HAVING {aggregate} > {digit}",
		"SELECT {number} FROM @ a WHERE {filter} {set} SELECT {o.number} FROM ^ o",
		"SELECT {aggregate} FROM @ a {set} SELECT sum({o.number}) FROM ^ o GROUP BY o.g",
		"SELECT DISTINCT ON (a.g) a.g, a.id, {number} FROM @ a WHERE {filter} ORDER BY a.g, 3 DESC, a.id",
		"SELECT a.id, rank() OVER w, sum({a.number}) OVER w FROM @ a WHERE {few} WINDOW w AS (PARTITION BY a.g ORDER BY {a.number})",
		"SELECT a.id, (SELECT max({o.number}) FROM ^ o WHERE o.g = a.g) FROM @ a WHERE {few}",
		"SELECT a.id, {number} FROM @ a WHERE {where} ORDER BY 2, 1 DESC LIMIT {digit} OFFSET {digit}",
		"SELECT count(*) FROM @ a WHERE {few} AND send(a.id)", "SELECT DISTINCT a.g FROM @ a WHERE send(a.id) AND {few}",
	},

	"set value":  {"{number target} = ({number}) % 100", "{text target} = {string}", "g = {digit}", "tags = ARRAY[{string}, 't{digit}']"},
	"new row":    {"(id, g, t, {number target}) VALUES ({id}, {digit}, {word}, {constant})"},
	"merge test": {"{test}", "{word} = ANY (a.tags)", "{word} <> ALL (a.tags)"},
	"returning":  {"", "", " RETURNING *", " RETURNING a.id, {number}"},
	"write": {
		"INSERT INTO @ AS a {new row}{returning}", "INSERT INTO @ AS a {new row} ON CONFLICT DO NOTHING{returning}",
		"INSERT INTO @ AS a {new row} ON CONFLICT (id) DO UPDATE SET g = excluded.g, t = {string} WHERE {filter}{returning}",
		"INSERT INTO @ (id, g, n, tags) SELECT o.id + {id}, o.g, {o.number} % 100, o.tags FROM ^ o WHERE o.id < 2{digit} ON CONFLICT DO NOTHING",
		"UPDATE @ a SET {set value} WHERE {few}{returning}", "UPDATE @ a SET {set value} WHERE {few}{returning}", "UPDATE @ a SET {set value} WHERE {where}",
		"UPDATE @ a SET {number target} = {o.number} % 100 FROM ^ o WHERE o.id = a.g AND {few}",
		"UPDATE @ a SET {set value} WHERE {few} AND send(a.id)", "UPDATE @ a SET id = -a.id WHERE a.id = {id}",
		"DELETE FROM @ a WHERE {few} AND {where}{returning}", "DELETE FROM @ a WHERE a.id % 200 = {digit} AND send(a.id)",
		"MERGE INTO @ a USING (SELECT o.id + {digit} AS k, {o.number} % 100 AS v FROM ^ o WHERE o.id < 1{digit}) s ON a.id = s.k " +
			"WHEN MATCHED AND {merge test} THEN DELETE WHEN MATCHED THEN UPDATE SET n = s.v WHEN NOT MATCHED THEN INSERT (id, n) VALUES (s.k, s.v)",
		"WITH d AS (DELETE FROM @ a WHERE a.id = {id} RETURNING id) INSERT INTO effects SELECT 'moved', id FROM d",
	},

	"number type": {"int", "bigint", "numeric(12,1)", "numeric(14,3)"},
	"trigger": {
		"edit BEFORE UPDATE ON @ FOR EACH ROW EXECUTE FUNCTION count_edit()",
		"skip BEFORE INSERT OR UPDATE ON @ FOR EACH ROW EXECUTE FUNCTION skip_some()",
		"note AFTER INSERT OR UPDATE OR DELETE ON @ FOR EACH ROW EXECUTE FUNCTION note_row()",
		"note AFTER UPDATE OF g, n ON @ FOR EACH ROW WHEN (OLD.g IS DISTINCT FROM NEW.g) EXECUTE FUNCTION note_row()",
		"total AFTER UPDATE ON @ REFERENCING NEW TABLE AS changed FOR EACH STATEMENT EXECUTE FUNCTION note_rows()",
	},
	"trigger name": {"edit", "skip", "note", "total"},
	"definition": {
		"ALTER TABLE @ ADD {new name} {number type}", "ALTER TABLE @ ADD {new name} {number type} NOT NULL DEFAULT {digit}",
		"ALTER TABLE @ ADD {new name} text DEFAULT {word}", "ALTER TABLE @ ADD {new name} int DEFAULT floor(random()) + {digit}",
		"ALTER TABLE @ ADD {new name} int GENERATED ALWAYS AS (g * {digit}) STORED",
		"ALTER TABLE @ DROP {loose}", "ALTER TABLE @ RENAME {loose} TO {new name}",
		"ALTER TABLE @ ALTER {loose number} TYPE {number type}", "ALTER TABLE @ ALTER {loose number} TYPE {number type} USING {same} % 7 + 1",
		"ALTER TABLE @ ALTER {loose number} TYPE text USING {same}::int::text", "ALTER TABLE @ ALTER {loose text} TYPE int USING length({same})",
		"ALTER TABLE @ ALTER {loose number} SET DEFAULT {digit}", "ALTER TABLE @ ALTER {loose} SET NOT NULL", "ALTER TABLE @ ALTER {loose} DROP NOT NULL",
		"ALTER TABLE @ ADD CONSTRAINT @_check CHECK (g <> 9 OR id > {digit})", "ALTER TABLE @ DROP CONSTRAINT IF EXISTS @_check",
		"CREATE INDEX IF NOT EXISTS @_{digit} ON @ {index}", "CREATE INDEX IF NOT EXISTS @_{digit} ON @ {index}", "DROP INDEX IF EXISTS @_{digit}",
		"CREATE OR REPLACE TRIGGER {trigger}", "CREATE OR REPLACE TRIGGER {trigger}", "CREATE OR REPLACE TRIGGER {trigger}",
		"DROP TRIGGER IF EXISTS {trigger name} ON @",
	},
	"index": {"(g)", "(g, {number target})", "({number target})", "({text target})", "((id % 100))", "(t) WHERE g < 5"},
}
