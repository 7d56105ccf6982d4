package query

import (
	"fmt"
	"math/rand/v2"
	"slices"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/log"
)

// policyCondition draws a condition as policies have them. DuckDB can evaluate it too, when a name
// stands for current_user_id().
func policyCondition(r *rand.Rand, depth int) string {
	if depth > 0 && r.IntN(2) == 0 {
		a, b := policyCondition(r, depth-1), policyCondition(r, depth-1)
		return "(" + a + []string{" AND ", " OR "}[r.IntN(2)] + b + ")"
	}
	return []string{
		"owner = current_user_id()",
		"owner <> current_user_id()",
		"level > 2",
		"level IS NULL",
		"NOT (level = 1)",
		"room IN (SELECT room FROM members WHERE member = current_user_id())",
		"room NOT IN (SELECT room FROM members WHERE member = current_user_id())",
		"room NOT IN (SELECT room FROM members)",
		"NOT (room IN (SELECT room FROM members WHERE member = current_user_id() AND rank > 1))",
		"room IN (SELECT room FROM members WHERE member = 'nobody')",
		"EXISTS (SELECT 1 FROM members m WHERE m.room = docs.room AND m.member = current_user_id())",
		"NOT EXISTS (SELECT 1 FROM members m WHERE m.room = docs.room AND m.rank = docs.level)",
		"EXISTS (SELECT 1 FROM members WHERE member = current_user_id() AND rank > 2)",
		"current_user_id() IN (SELECT member FROM members m WHERE m.room = docs.room)",
		"current_user_id() NOT IN (SELECT member FROM members)",
		"level IN (SELECT rank FROM members WHERE room IN (SELECT room FROM members WHERE member = current_user_id()))",
		"CASE WHEN level = 1 THEN owner = current_user_id() ELSE room = 1 END",
		"body LIKE 'b%'",
	}[r.IntN(18)]
}

// TestPoliciesOnEveryPath draws policies and rows. Each way to the rows must show, and change, those
// that DuckDB finds for an administrator who writes the policies into the WHERE.
func TestPoliciesOnEveryPath(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE docs (id INTEGER PRIMARY KEY, owner TEXT, room INTEGER, level INTEGER, body TEXT);
		CREATE TABLE members (id INTEGER PRIMARY KEY, room INTEGER, member TEXT, rank INTEGER);
		CREATE INDEX docs_room ON docs (room)`)
	r := seed.Rand(t)
	users := []string{"ann", "bob", "eve"}
	null := func(v string) string {
		if r.IntN(6) == 0 {
			return "NULL"
		}
		return v
	}
	for round := range seed.Count(t, 8) {
		s.exec("TRUNCATE docs; TRUNCATE members")
		for i := range 30 {
			s.exec(fmt.Sprintf("INSERT INTO docs VALUES (%d, %s, %s, %s, '%c%d')", i, null("'"+users[r.IntN(3)]+"'"), null(strconv.Itoa(r.IntN(5))), null(strconv.Itoa(r.IntN(4))), 'a'+rune(r.IntN(3)), i))
		}
		for i := range r.IntN(8) {
			s.exec(fmt.Sprintf("INSERT INTO members VALUES (%d, %s, '%s', %s)", i, null(strconv.Itoa(r.IntN(5))), users[r.IntN(3)], null(strconv.Itoa(r.IntN(4)))))
		}
		var permissive, restrictive, names []string
		for i := range 1 + r.IntN(3) {
			c, kind := policyCondition(r, 2), "PERMISSIVE"
			if i > 0 && r.IntN(2) == 0 {
				kind, restrictive = "RESTRICTIVE", append(restrictive, c)
			} else {
				permissive = append(permissive, c)
			}
			names = append(names, fmt.Sprint("p", i))
			s.exec(fmt.Sprintf("CREATE POLICY p%d ON docs AS %s USING (%s)", i, kind, c))
		}
		where := strings.Join(append([]string{"((" + strings.Join(permissive, ") OR (") + "))"}, restrictive...), " AND ")
		for _, user := range users {
			want := ids(s.exec("SELECT id FROM docs WHERE " + strings.ReplaceAll(where, "current_user_id()", "'"+user+"'")))
			s.checkPaths(user, want, fmt.Sprintf("round %d: %s sees by %s", round, user, where))
		}
		for _, name := range names {
			s.exec("DROP POLICY " + name + " ON docs")
		}
	}
}

// checkPaths compares the rows of docs that a user gets in each way with those that the user should.
func (s *stack) checkPaths(user string, want []string, what string) {
	s.Helper()
	var all []string
	for i := range 30 {
		all = append(all, strconv.Itoa(i))
	}
	for way, sql := range map[string]string{
		"duckdb":  "SELECT id FROM docs",
		"state":   "SELECT id FROM docs WHERE id IN (" + strings.Join(all, ", ") + ")",
		"order":   "SELECT id FROM docs ORDER BY id LIMIT 100",
		"index":   "SELECT id FROM docs WHERE room IN (0, 1, 2, 3, 4) UNION ALL SELECT id FROM docs WHERE room IS NULL",
		"delete":  "BEGIN; DELETE FROM docs RETURNING id; ROLLBACK",
		"update":  "BEGIN; UPDATE docs SET body = body WHERE id >= 0 RETURNING id; ROLLBACK",
		"by key":  "BEGIN; UPDATE docs SET body = body WHERE id IN (" + strings.Join(all, ", ") + ") RETURNING id; ROLLBACK",
		"search":  "BEGIN; DELETE FROM docs USING range(30) r(i) WHERE i = id RETURNING id; ROLLBACK",
		"after":   "BEGIN; UPDATE docs SET body = body WHERE id = 1; SELECT id FROM docs; ROLLBACK",
		"as of":   "SELECT id FROM docs AS OF POSITION '" + s.log.Position().String() + "'",
		"columns": "SELECT id FROM docs WHERE _offset >= 0",
	} {
		var c collect
		err := s.Run(as(user), Request{SQL: sql}, &c)
		if err != nil {
			s.Errorf("%s, %s: %v", what, way, err)
			continue
		}
		got := ids(c.results[slices.IndexFunc(c.results, func(r reply) bool { return len(r.columns) > 0 })])
		if !slices.Equal(got, want) {
			s.Errorf("%s\n%s: %v\nwant: %v", what, way, got, want)
		}
	}
	var byKey []string
	for i := range 30 {
		_, err := s.Lookup(as(user), "default", "docs", []datum.Value{datum.IntOf(datum.Integer, int64(i))}, log.Position{})
		if err == nil {
			byKey = append(byKey, strconv.Itoa(i))
		} else if !problem.Is(err, problem.KeyNotFound) {
			s.Error(err)
		}
	}
	slices.Sort(byKey)
	if !slices.Equal(byKey, want) {
		s.Errorf("%s\nby key over HTTP: %v\nwant: %v", what, byKey, want)
	}
}

// ids returns the first column of a result, sorted.
func ids(r reply) []string {
	out := []string{}
	for _, row := range r.rows {
		out = append(out, row[0])
	}
	slices.Sort(out)
	return out
}
