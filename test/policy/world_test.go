package policy

import (
	"fmt"
	"strings"
)

// hiddenMark appears in the text of every hidden row.
const hiddenMark = "xyzzy"

// scenario generates the statements that set up the state common to both servers.
//
//   - docs has random policies, and those that make rows visible are guards.
//   - events is a stream with a policy, and notes is a user table.
//   - ann may not read ledger directly, but may read part of it through views.
//   - ann may read people, except for the column secret.
//
// Rows with keys below 100 exist on both servers. The row with key 0 is visible under all policies,
// and marks the end of live queries.
func (d drawer) scenario() string {
	sql := tables + "CREATE TABLE ledger " + columns + "; CREATE TABLE notes " + columns + " WITH (type = 'user');" +
		"CREATE TABLE events " + strings.Replace(columns, " PRIMARY KEY", "", 1) + " WITH (type = 'stream');" + d.expand(`
		CREATE VIEW all_docs AS SELECT * FROM docs;
		CREATE VIEW my_ledger AS SELECT * FROM ledger WHERE {view_guard};
		CREATE VIEW nested AS SELECT * FROM my_ledger WHERE n > 0;
		GRANT SELECT, INSERT, UPDATE, DELETE, SUBSCRIBE, CONSUME ON docs, notes, events TO editor;
		GRANT SELECT, SUBSCRIBE ON rooms, all_docs, my_ledger, nested TO editor;
		CREATE POLICY p ON rooms USING ({rooms_guard});
		CREATE POLICY p ON events USING ({view_guard});
		CREATE POLICY last ON docs FOR SELECT USING (id = 0);
		INSERT INTO profiles VALUES ('ann', 'a');{people}`) +
		d.pick("", "CREATE POLICY p ON profiles USING (id = current_user_id());") +
		d.pick("", "CREATE INDEX ON docs (room); CREATE INDEX ON notes (n);", "CREATE INDEX ON docs (n); CREATE INDEX ON members (member);") +
		d.rows("rooms", 1, 4, "{tenant}") + d.rows("members", 1, 5, "{room}, {owner}") +
		d.rows("docs", 1, 12, "{values}") + d.rows("ledger", 1, 8, "{values}") + d.rows("events", 1, 8, "{values}") +
		d.rows("notes "+notesColumns, 1, 8, "{values}, 'ann'") + d.expand(d.pick("", "CREATE POLICY p ON docs USING ({guard});\n"))
	for i := range 1 + d.IntN(4) {
		sql += d.policy(fmt.Sprint("p", i), func(restrictive, selects bool) string {
			switch {
			case restrictive:
				return "id = 0 OR {condition}"
			case selects:
				return d.pick("{guard}", "{guard}", "{guard}", "{guard}", "{guard} OR body::INT IN (1, 2, 3, 5, 7, 8, 9)", "body = {1-9}")
			}
			return "{condition}"
		})
	}
	return sql
}

const notesColumns = "(id, tenant, owner, room, n, body, readers, _user)"

// hiddenRows generates rows for one server that satisfy no guard. Expressions from the grammar fail
// on these rows. Keys 100 to 102 exist on both servers, and higher keys may exist on only one.
func (d drawer) hiddenRows() string {
	count := []int{3, 3 + d.IntN(20), 3 + d.IntN(300)}[d.IntN(3)]
	return d.rows("docs", 100, count, "{hidden_values}") + d.rows("ledger", 100, count, "{hidden_values}") +
		d.rows("events", 100, count, "{hidden_values}") + d.rows("notes "+notesColumns, 1, count, "{hidden_values}, 'bob'") +
		d.rows("rooms", 5, 1+d.IntN(5), "'b'") + d.rows("members", 100, 1+d.IntN(5), "{1-9}, 'bob'")
}

// hiddenRules returns the grammar for hidden rows and their changes.
func hiddenRules() grammar {
	return grammar{
		"view_guard":     {"tenant = jwt('tenant')", "lower(owner) = current_user_id()", "(room < 5 OR jwt('missing') = 'true')"},
		"hidden_values":  {"{hidden_tenant}, {hidden_owner}, {hidden_room}, {hidden_n}, '" + hiddenMark + "{1-999}', {hidden_readers}"},
		"hidden_tenant":  {"'b'", "'" + hiddenMark + "'", "NULL"},
		"hidden_owner":   {"'bob'", "NULL"},
		"hidden_room":    {"{5-9}", "NULL"},
		"hidden_n":       {"0", "{1-9}", "2147400{100-999}", "NULL"},
		"hidden_readers": {"ARRAY['bob']", "ARRAY['bob', NULL]", "NULL"},
		"hidden_change": {
			"INSERT OR REPLACE INTO {hidden_table} VALUES ({100-110}, {hidden_values})",
			"UPDATE {hidden_table} SET n = {hidden_n} WHERE id >= {100-110}", "DELETE FROM {hidden_table} WHERE id >= {103-130}",
			"UPDATE notes SET n = {hidden_n} WHERE _user = 'bob'", "DELETE FROM notes WHERE _user = 'bob' AND id = {1-9}",
			"INSERT INTO events VALUES ({100-110}, {hidden_values})",
			"INSERT OR REPLACE INTO rooms VALUES ({5-9}, 'b')", "DELETE FROM rooms WHERE id = {5-9}",
			"INSERT OR REPLACE INTO members VALUES ({100-105}, {1-9}, 'bob')", "INSERT OR REPLACE INTO profiles VALUES ('bob', {tenant})",
			"FLUSH TABLE {hidden_table}", "FLUSH TABLE docs", "FLUSH TABLE notes", "FLUSH TABLE events",
		},
		// Both servers run these for the same key, to hide a row or make it visible again.
		"hide":         {"UPDATE docs SET (tenant, owner, room, n, body, readers) = ({hidden_values}) WHERE id = "},
		"show":         {"UPDATE docs SET (tenant, owner, room, n, body, readers) = ({values}) WHERE id = "},
		"hidden_table": {"docs", "docs", "ledger"},
	}
}

// requestRules returns the grammar for ann's requests. No expression fails on a visible row, and
// she inserts no key that exists on only one server: docs/reference/threat-model.md lists both as
// exceptions. @ stands for an earlier position.
func requestRules() grammar {
	return grammar{
		"present": {"docs", "docs", "notes", "events", "all_docs", "my_ledger", "nested"},
		"source":  {"{present}", "{present}", "{present}", "{present}", "{present}", "{table} AS OF POSITION '@'", "my_ledger AS OF POSITION '@'"},
		"table":   {"docs", "docs", "notes"},
		"key":     {"{1-14}", "{100-110}"},
		"new_key": {"{1-20}", "{1-20}", "{100-102}"},
		"fragile": {"x.body::INT", "x.n + 1000000", "x.n::SMALLINT", "x.n * x.n", "CASE WHEN x.id >= 100 THEN x.body::INT ELSE 1 END"},
		"plain": {
			"x.id = {key}", "x.id IN ({key}, {key}, {key})", "x.id > {key}", "x.room = {1-9}", "x.n = {0-9}", "x.n > 1000", "x.n < {1-9}",
			"x.body LIKE 'x%'", "x.tenant = 'b'", "x.owner IS NULL",
		},
		"where": {"{plain}", "{plain} AND {fragile} > 0", "{fragile} > 1 AND {plain}", "{fragile} > 3", "({fragile} < 4 OR {plain})"},
		"join":  {"JOIN", "LEFT JOIN", "RIGHT JOIN", "FULL JOIN"},
		"query": {
			"SELECT * FROM {source} x WHERE {where}", "SELECT x.id, {fragile} AS v FROM {source} x WHERE {where}",
			"SELECT x.id FROM {source} x ORDER BY x.id {direction} LIMIT {1-5} OFFSET {0-2}",
			"SELECT x.id FROM {source} x ORDER BY {fragile} {direction}, x.id LIMIT 3",
			"SELECT count(*), min(x.id), max(x.n), max(x.body) FROM {source} x", "SELECT count(*) FROM {source} x WHERE {where}",
			"SELECT {fragile} AS g, count(*) FROM {source} x GROUP BY g", "SELECT bitstring_agg(x.id) FROM {source} x",
			"SELECT x.id, y.id FROM {source} x {join} {source} y ON {fragile} = y.body::INT",
			"SELECT x.id FROM {source} x WHERE x.n NOT IN (SELECT {fragile} FROM {source} x WHERE {where})",
			"SELECT y.id FROM {source} y WHERE EXISTS (SELECT 1 FROM {source} x WHERE x.room = y.room AND {where})",
			"SELECT (SELECT max({fragile}) FROM {source} x WHERE {where}) AS m",
			"WITH c AS (SELECT * FROM {source}) SELECT x.id FROM c x JOIN c y USING (id) WHERE {where}",
			"SELECT * FROM (SELECT id, n, body FROM {source} UNION ALL SELECT id, n, body FROM {source}) x WHERE {fragile} > 2",
			"SELECT x.id, rank() OVER (ORDER BY {fragile}) FROM {source} x", "SELECT * FROM rooms",
			"SELECT x.id, x._op FROM {table} x WHERE {where}",
		},
		"direction": {"ASC", "DESC"},
		"returning": {"", " RETURNING *"},
		"set":       {"n = {1-9}", "n = x.body::INT", "tenant = {tenant}", "room = {room}", "n = (SELECT count(*) % 9 + 1 FROM {present})"},
		"write": {
			"UPDATE {table} x SET {set} WHERE {where}{returning}", "UPDATE {table} x SET {set} WHERE x.id = {key} AND {fragile} > 0{returning}",
			"UPDATE {table} x SET body = '5'", "UPDATE {table} x SET id = {new_key} WHERE x.id = {key}{returning}",
			"UPDATE {table} x SET n = y.n FROM {present} y WHERE x.id = y.id AND y.id = {key} AND {where}",
			"DELETE FROM {table} x WHERE x.id = {key} AND {fragile} > 0{returning}", "DELETE FROM {table} x WHERE {where} AND x.id % 4 = 0{returning}",
			"DELETE FROM {table} WHERE id = {100-110} AND _offset = {0-30}",
			"INSERT INTO {table} VALUES ({new_key}, {values}){conflict}{returning}",
			"INSERT INTO {table} AS x VALUES ({new_key}, {values}) ON CONFLICT (id) DO UPDATE SET n = x.body::INT WHERE {fragile} > 2{returning}",
			"INSERT INTO {table} SELECT 15 + count(*) % 9, {values} FROM {source} x WHERE {where}{conflict}",
			"MERGE INTO {table} x USING (SELECT {new_key} AS k) s ON x.id = k WHEN MATCHED AND {fragile} > 2 THEN {action} " +
				"WHEN NOT MATCHED THEN INSERT VALUES (k, {values})",
			"MERGE INTO {table} x USING (SELECT {1-9} AS k) s ON x.body::INT = k WHEN MATCHED THEN UPDATE SET n = k",
		},
		"conflict": {"", " ON CONFLICT DO NOTHING", " ON CONFLICT (id) DO UPDATE SET n = excluded.n"},
		"action":   {"DELETE", "UPDATE SET {set}"},
		"sql": {
			"{query}", "{query}", "{query}", "{write}", "{write}", "{write}", "EXPLAIN {query}", "EXPLAIN ANALYZE {query}",
			"EXPLAIN {write}", "EXPLAIN ANALYZE {write}", "BEGIN; {write}; {query}; {write}; {end}", "{inspection}",
		},
		"end": {"COMMIT", "ROLLBACK"},
		"inspection": {
			"SHOW STATS FOR TABLE {object}", "SHOW INDEXES FROM {object}", "SHOW POLICIES FROM {object}", "DESCRIBE {object}",
			"SELECT column_name, min, max, approx_unique, count FROM (SUMMARIZE {object})", "PIVOT {object} ON body USING count(*) GROUP BY room",
			"SELECT stats(n) FROM {object}", "BEGIN; TRUNCATE {table}; ROLLBACK",
			"CREATE VIEW own.v AS SELECT x.id FROM {present} x WHERE {where}; SELECT * FROM own.v; DROP VIEW own.v",
			"CREATE TABLE own.t (id INT PRIMARY KEY); INSERT INTO own.t SELECT DISTINCT id FROM {present}; TABLE own.t; DROP TABLE own.t",
		},
		"object": {"docs", "notes", "events", "ledger", "my_ledger"},
		"live": {
			"{live_join}", "{live_join}",
			"SELECT * FROM {table} x WHERE {where}", "SELECT count(*) AS c, max({fragile}) AS m FROM {table} x WHERE {where}",
			"SELECT x.id, x.n FROM {table} x ORDER BY {fragile} DESC, x.id LIMIT 3", "SELECT x.room, count(*) AS c FROM {table} x GROUP BY x.room",
		},
		"live_join": {
			"SELECT x.id, y.id FROM {present} x {join} {present} y ON {fragile} = y.body::INT",
			"SELECT x.id, x.n, r.tenant FROM {present} x {join} rooms r ON r.id = x.room ORDER BY x.id {direction}, r.id LIMIT {1-5}",
			"SELECT y.n FROM {present} y WHERE NOT EXISTS (SELECT 1 FROM {present} x WHERE x.room = y.room AND {where})",
			"SELECT p.id, p.name, (SELECT to_json(list({fragile} ORDER BY x.id)) FROM {present} x WHERE x.n = p.id) AS v FROM people p",
			"SELECT x.id, rank() OVER (ORDER BY {fragile}) AS r FROM {present} x", "SELECT x.id, x.body FROM nested x WHERE {where}",
		},
		"members": {`"tenant":"a","owner":"ann","room":{1-4},"n":{1-9},"body":"{1-9}"`, `"tenant":"b","owner":"bob","n":{1-9},"body":"{1-9}"`},
		"exists":  {``, ``, `,"_version":"*"`, `,"_version":null`},
		"rows": { // the mode and the body
			`insert {"id":{new_key},{members}}`, `upsert {"id":{new_key},{members}{exists}}`, `upsert [{"id":{1-20},{members}},{"id":{new_key},{members}}]`,
			`upsert {"id":{100-110},{members},"_version":{0-30}}`, `upsert {"id":{100-110},{members},"_version":"*"}`,
			`patch {"id":{key},"n":{1-9}}`, `patch {"id":{100-110},"n":1,"_version":{0-30}}`, `patch [{"id":{1-14},"n":2},{"id":{key},"n":3}]`,
			`delete {"id":{key}}`, `delete {"id":{100-110},"_version":{0-30}}`, `delete {"id":{key},"_version":"*"}`,
		},
	}
}

// columnRules returns the grammar for the table people, whose column secret differs between the
// servers. Both servers update it in the same rows, because row versions are not protected.
func columnRules() grammar {
	return grammar{
		"people": {`CREATE TABLE people (id INT PRIMARY KEY, name TEXT, secret TEXT, n INT CHECK (n < 50), CHECK (n <> 49 OR secret IS NULL));
			INSERT INTO people SELECT i, 'p' || i, NULL, i % 3 FROM range(1, 7) r(i);
			GRANT SELECT (id, name, n), INSERT (id, name, n), UPDATE (name, n), DELETE, SUBSCRIBE, CONSUME ON people TO editor;{people_index}`},
		"people_index": {"", "CREATE INDEX ON people (secret);", "CREATE INDEX ON people (n, secret);"},
		"new_secrets":  {"UPDATE people SET secret = '" + hiddenMark + "{1-999}' || id * {1-99} % 7 WHERE n IS DISTINCT FROM 49"},
		"column":       {"x.id", "x.name", "x.n", "x.n", "x.id", "x.name", "x.secret", "x.SECRET", "x", "to_json(x)", "x.secret::INT"},
		"people_where": {"x.id = {1-9}", "x.n = {0-2}", "{column} IS NOT NULL", "{column}::TEXT > 'xyzz'", "x.id = {1-9} AND {column} IS NULL"},
		"people_list":  {"x.id, {column}", "x.id, x.name", "*", "x.*", "* EXCLUDE (secret)", "COLUMNS('.*e.*')", "#3", "max({column})"},
		"people_from":  {"people x", "people x", "people x (id, name, n, other)", "people AS OF POSITION '@' x", "(FROM people) x"},
		"people_query": {
			"SELECT {people_list} FROM {people_from} WHERE {people_where}", "SELECT x.id FROM {people_from} ORDER BY {column}, x.id LIMIT 2",
			"SELECT count(DISTINCT {column}) FROM {people_from}", "SELECT count(*) FROM people x NATURAL JOIN people y",
			"SELECT id FROM people y WHERE EXISTS (SELECT 1 FROM {people_from} WHERE {column}::TEXT > y.name)",
		},
		"people_returning": {"", " RETURNING id, n", " RETURNING *", " RETURNING secret"},
		"people_write": {
			"UPDATE people x SET n = {people_n} WHERE {people_where}{people_returning}", "UPDATE people x SET name = {column}::TEXT WHERE id = {1-9}",
			"DELETE FROM people x WHERE x.id = {1-9} AND {people_where}{people_returning}",
			"INSERT INTO people (id, n) VALUES ({1-9}, {people_n}){conflict}{people_returning}",
			"INSERT INTO people AS x (id) VALUES ({1-9}) ON CONFLICT (id) DO UPDATE SET name = {column}::TEXT WHERE {people_where}",
			"MERGE INTO people x USING (SELECT {1-9} AS k) s ON x.id = k WHEN MATCHED AND {people_where} THEN UPDATE SET name = {column}::TEXT",
		},
		"people_n": {"{0-2}", "{0-2}", "49", "50"},
		"people_sql": {
			"{people_query}", "{people_query}", "{people_write}", "{people_write}", "EXPLAIN ANALYZE {people_query}",
			"BEGIN; {people_write}; {people_query}; {end}", "{people_inspection}",
		},
		"people_inspection": {"SHOW STATS FOR TABLE people", "SUMMARIZE people", "PIVOT people ON secret USING count(*)", "SHOW INDEXES FROM people"},
		"people_live": {
			"SELECT {people_list} FROM people x WHERE {people_where}", "SELECT x.id FROM people x ORDER BY {column}, x.id LIMIT 2",
			"SELECT {people_list} FROM people x JOIN rooms r ON r.id = x.n WHERE {people_where}",
		},
		"people_rows": {
			`insert {"id":{1-9},"n":{people_n}}`, `upsert {"id":{1-9},"n":1}`, `patch {"id":{1-9},"n":{people_n}}`,
			`patch {"id":{1-9},"secret":"x"}`, `patch {"id":{1-9},"n":1,"_version":1000000}`, `delete {"id":{1-9}}`,
		},
	}
}
