package query

import (
	"fmt"
	"sync"
	"testing"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/query/policy"
)

// openChat has rooms, who is in them, and messages in them.
func openChat(t *testing.T) *stack {
	t.Helper()
	s := openStack(t)
	s.exec(`CREATE TABLE members (room BIGINT, member TEXT, muted BOOLEAN, PRIMARY KEY (member, room));
		CREATE TABLE messages (id BIGINT PRIMARY KEY, room BIGINT, author TEXT, body TEXT);
		INSERT INTO members VALUES (1, 'ann', false), (2, 'ann', true), (1, 'bob', false);
		INSERT INTO messages VALUES (1, 1, 'ann', 'hi'), (2, 2, 'eve', 'secret'), (3, 3, 'eve', 'closed'), (4, NULL, 'eve', 'nowhere')`)
	return s
}

// TestPoliciesAreBound compares the condition that a caller gets with what it should be.
func TestPoliciesAreBound(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	ann := identity.Caller{Name: "ann"}
	token := identity.Caller{Name: "u1", Login: identity.Login{Foreign: true, Role: "editor", Claims: `{"rooms":{"first":3},"admin":true}`}}
	for _, c := range []struct {
		policy string
		caller identity.Caller
		access identity.Access
		using  string
		check  string
	}{
		{"USING (author = current_user_id())", ann, identity.Select, `("author" = 'ann')`, `("author" = 'ann')`},
		{"USING (true)", ann, identity.Select, "true", "true"},
		{"FOR UPDATE USING (true)", ann, identity.Select, "false", "false"},
		{"FOR UPDATE USING (true) WITH CHECK (author = current_user)", ann, identity.Update, "true", `("author" = 'ann')`},
		{"USING (room IN (SELECT room FROM members WHERE member = current_user_id()))", ann, identity.Select, `("room" IN (1, 2))`, `("room" IN (1, 2))`},
		{"USING (room NOT IN (SELECT room FROM members WHERE member = current_user_id()))", ann, identity.Select, `(NOT ("room" IN (1, 2)))`, ""},
		{"USING (room IN (SELECT room FROM members WHERE member = current_user_id()))", token, identity.Select, "false", "false"},
		{"USING (EXISTS (SELECT 1 FROM members m WHERE m.room = messages.room AND m.member = current_user_id() AND NOT muted))", ann, identity.Select, `(("room" IN (1)) AND ("room" IS NOT NULL))`, ""},
		{"USING (current_user_id() IN (SELECT member FROM members WHERE members.room = messages.room))", ann, identity.Select, `(("room" IN (1, 2)) AND ("room" IS NOT NULL))`, ""},
		{"USING (EXISTS (SELECT * FROM members m WHERE m.room = messages.room AND m.member = author))", ann, identity.Select, `(((("room" = 1) AND ("author" IN ('ann', 'bob'))) OR (("room" = 2) AND ("author" IN ('ann')))) AND (("room" IS NOT NULL) AND ("author" IS NOT NULL)))`, ""},
		{"USING (current_user_id() IN (SELECT member FROM members))", ann, identity.Select, "true", "true"},
		{"USING (room = jwt('rooms.first')::BIGINT AND jwt('admin')::BOOLEAN)", token, identity.Select, `(("room" = CAST('3' AS BIGINT)) AND CAST('true' AS BOOLEAN))`, ""},
		{"USING (room = jwt('admin')::BIGINT)", token, identity.Select, `("room" = CAST(NULL AS BIGINT))`, ""},
		{"USING (id = current_user_id())", ann, identity.Select, "false", "false"},
		{"USING (body::BIGINT = room AND room > 1)", ann, identity.Select, `(TRY((CAST("body" AS BIGINT) = "room")) AND ("room" > 1))`, ""},
		{"USING (author = current_role())", token, identity.Select, `("author" = 'editor')`, ""},
		{"USING (author = current_role)", ann, identity.Select, `("author" = 'ann')`, ""},
	} {
		t.Run(c.policy+" "+c.caller.Name, func(t *testing.T) {
			t.Parallel()
			s := openChat(t)
			s.exec("CREATE POLICY p ON messages " + c.policy)
			table, err := s.state.Catalog().Table("default", "messages")
			s.must(err)
			b, err := s.Policies().For(t.Context(), c.caller, table, c.access, policy.Present)
			if err != nil || !b.Limited {
				t.Fatalf("bound to %+v: %v", b, err)
			}
			if using := expr.SQL(b.Using); using != c.using {
				t.Errorf("USING is %s", using)
			}
			if check := expr.SQL(b.Check); c.check != "" && check != c.check {
				t.Errorf("CHECK is %s", check)
			}
			if all, err := s.Policies().For(t.Context(), identity.Root, table, c.access, policy.Present); err != nil || all.Limited {
				t.Errorf("root is limited: %+v, %v", all, err)
			}
		})
	}
}

// TestBoundPoliciesFollowTheirTables changes what a policy has read.
func TestBoundPoliciesFollowTheirTables(t *testing.T) {
	t.Parallel()
	s := openChat(t)
	s.exec("CREATE POLICY p ON messages USING (room IN (SELECT room FROM members WHERE member = current_user_id()))")
	table, err := s.state.Catalog().Table("default", "messages")
	s.must(err)
	for _, step := range []struct{ sql, using string }{
		{"SELECT 1", `("room" IN (1, 2))`},
		{"INSERT INTO members VALUES (3, 'ann', false)", `("room" IN (1, 2, 3))`},
		{"DELETE FROM members WHERE member = 'ann'", "false"},
		{"DROP POLICY p ON messages; CREATE POLICY p ON messages USING (author = 'eve')", `("author" = 'eve')`},
	} {
		s.exec(step.sql)
		b, err := s.Policies().For(t.Context(), identity.Caller{Name: "ann"}, table, identity.Select, policy.Present)
		if err != nil || expr.SQL(b.Using) != step.using {
			t.Errorf("after %s: %s, %v", step.sql, expr.SQL(b.Using), err)
		}
	}
}

func TestPoliciesThatMakeNoSense(t *testing.T) {
	t.Parallel()
	s := openChat(t)
	s.exec("CREATE POLICY p ON messages USING (true)")
	for _, c := range []struct {
		sql  string
		code problem.Code
	}{
		{"CREATE POLICY p ON messages USING (true)", problem.DuplicatePolicy},
		{"CREATE POLICY q ON messages USING ()", problem.SyntaxError},
		{"CREATE POLICY q ON message USING (true)", problem.UnknownTable},
		{"CREATE POLICY q ON messages TO nobody USING (true)", problem.UnknownRole},
		{"CREATE POLICY q ON messages USING (id)", problem.TypeMismatch},
		{"CREATE POLICY q ON messages USING (who = 'ann')", problem.UnknownColumn},
		{"CREATE POLICY q ON messages USING (room IN (SELECT room FROM member))", problem.UnknownTable},
		{"CREATE POLICY q ON messages USING (room IN (SELECT rom FROM members))", problem.UnknownColumn},
		{"CREATE POLICY q ON messages USING (room IN (SELECT room FROM members LIMIT 1))", problem.Unsupported},
		{"CREATE POLICY q ON messages USING (room = (SELECT max(room) FROM members))", problem.UnknownFunction},
		{"CREATE POLICY q ON messages USING (EXISTS (SELECT 1 FROM members m WHERE m.room > messages.room))", problem.Unsupported},
		{"CREATE POLICY q ON messages USING (author NOT IN (SELECT member FROM members m WHERE m.room = messages.room))", problem.Unsupported},
		{"CREATE POLICY q ON messages USING (room IN (SELECT DISTINCT room FROM members GROUP BY room HAVING count(*) > 1))", problem.Unsupported},
		{"CREATE POLICY q ON messages USING (room IN (SELECT DISTINCT ON (member) room FROM members))", problem.Unsupported},
		{"CREATE POLICY q ON messages USING (NOT EXISTS (SELECT count(*) FROM members))", problem.Unsupported},
		{"CREATE POLICY q ON messages USING (room = (SELECT room, member FROM members))", problem.Unsupported},
		{"CREATE POLICY q ON messages USING (author = (SELECT member FROM members m WHERE m.room = messages.room))", problem.Unsupported},
		{"CREATE POLICY q ON messages USING (room IN (SELECT room FROM messages))", problem.InvalidDefinition},
		{"CREATE POLICY q ON messages USING (ulid() > 'a')", problem.Unsupported},
		{"CREATE POLICY q ON messages USING (count(*) > 1)", problem.Unsupported},
		{"CREATE POLICY q ON messages USING (secret_function(id))", problem.UnknownFunction},
		{"CREATE POLICY q ON messages FOR INSERT USING (true)", problem.InvalidDefinition},
		{"CREATE POLICY q ON messages FOR SELECT WITH CHECK (true)", problem.InvalidDefinition},
		{"CREATE POLICY q ON system.tables USING (true)", problem.Forbidden},
		{"ALTER POLICY q ON messages USING (true)", problem.UnknownPolicy},
		{"DROP POLICY q ON messages", problem.UnknownPolicy},
	} {
		if _, err := s.run(c.sql); !problem.Is(err, c.code) {
			t.Errorf("%s: %v", c.sql, err)
		}
	}
	s.exec("DROP POLICY IF EXISTS q ON messages; DROP POLICY IF EXISTS q ON nothing; ALTER POLICY p ON messages RENAME TO q; DROP POLICY q ON messages")
}

// TestRowsKeepToPolicies writes rows as the HTTP API does.
func TestRowsKeepToPolicies(t *testing.T) {
	t.Parallel()
	s := openChat(t)
	s.exec("CREATE POLICY p ON messages USING (author = current_user_id())")
	table, err := s.state.Catalog().Table("default", "messages")
	s.must(err)
	draft := func(op mutation.Op, id int64, author string) mutation.Mutation {
		m, _, err := drafting.NewDrafter(table, identity.Caller{Name: "ann"}, 0, drafting.NewIDs(1)).
			Put(op, []datum.Value{datum.IntOf(datum.BigInt, id), {}, datum.TextOf(author), datum.TextOf("new")}, []bool{true, true, true, true})
		s.must(err)
		return m
	}
	for _, c := range []struct {
		name      string
		mutations []mutation.Mutation
		code      problem.Code
	}{
		{"an own row replaces an own row", []mutation.Mutation{draft(mutation.Upsert, 1, "ann")}, ""},
		{"a new row", []mutation.Mutation{draft(mutation.Upsert, 10, "ann"), draft(mutation.Upsert, 10, "ann"), draft(mutation.Insert, 11, "ann")}, ""},
		{"a row of eve's is replaced", []mutation.Mutation{draft(mutation.Upsert, 2, "ann")}, problem.Forbidden},
		{"a row for eve", []mutation.Mutation{draft(mutation.Insert, 12, "ann"), draft(mutation.Insert, 13, "eve")}, problem.Forbidden},
		{"a row becomes eve's", []mutation.Mutation{draft(mutation.Upsert, 1, "eve")}, problem.Forbidden},
		{"eve has the key", []mutation.Mutation{draft(mutation.Insert, 3, "ann")}, problem.DuplicateKey},
	} {
		_, err := s.Write(as("ann"), &mutation.Batch{Caller: "ann", Mutations: c.mutations})
		if c.code == "" && err != nil || c.code != "" && !problem.Is(err, c.code) {
			t.Errorf("%s: %v", c.name, err)
		}
		if p := problem.As(err); p != nil && p.Conflict != nil && p.Conflict.Version != problem.NoVersion {
			t.Errorf("%s tells the version %d", c.name, p.Conflict.Version)
		}
	}
	if got := s.exec("SELECT id, author FROM messages ORDER BY id").lines(); got != "1 | ann\n2 | eve\n3 | eve\n4 | eve\n10 | ann\n11 | ann\n" {
		t.Errorf("the rows are\n%s", got)
	}
}

// TestWritesUnderPoliciesLoseNothing has several writers change one row, each of which must see what
// the others did. A repeated request is applied once.
func TestWritesUnderPoliciesLoseNothing(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec("CREATE TABLE counters (id INTEGER PRIMARY KEY, owner TEXT, n INTEGER); INSERT INTO counters VALUES (1, 'ann', 0); CREATE POLICY p ON counters USING (owner = current_user_id())")
	var all sync.WaitGroup
	const writers, each = 16, 5
	for w := range writers {
		all.Go(func() {
			for i := range each {
				r := Request{SQL: "UPDATE counters SET n = n + 1 WHERE id = 1", IdempotencyKey: fmt.Sprint(w, "/", i)}
				for range 2 {
					var c collect
					if err := s.Run(as("ann"), r, &c); err != nil || c.results[0].summary.RowCount != 1 {
						t.Errorf("writer %d: %+v, %v", w, c.results, err)
					}
				}
			}
		})
	}
	all.Wait()
	if n := s.exec("SELECT n FROM counters").lines(); n != fmt.Sprintln(writers*each) {
		t.Errorf("after %d writes the counter is %s", writers*each, n)
	}
}

// TestTransactionsTellNothingOfHiddenRows has the version of a row that the caller does not see in
// none of the ways in which a transaction fails.
func TestTransactionsTellNothingOfHiddenRows(t *testing.T) {
	t.Parallel()
	s := openChat(t)
	s.exec("CREATE POLICY p ON messages USING (author = current_user_id())")
	for _, sql := range []string{
		"INSERT INTO messages VALUES (2, 1, 'ann', 'x'); COMMIT",
		"INSERT INTO messages VALUES (2, 1, 'ann', 'x'); ROLLBACK",
		"INSERT INTO messages VALUES (2, 1, 'ann', 'x'); SELECT * FROM messages; COMMIT",
		"INSERT INTO messages VALUES (2, 1, 'ann', 'x'); UPDATE messages SET body = 'y'; COMMIT",
		"UPDATE messages SET id = 2 WHERE id = 1; COMMIT",
	} {
		_, err := s.runAs(identity.Caller{Name: "ann"}, "BEGIN; "+sql)
		if p := problem.As(err); p == nil || p.Code != problem.DuplicateKey || p.Conflict == nil || p.Conflict.Version != problem.NoVersion || p.Statement != 2 {
			t.Errorf("%s: %+v", sql, err)
		}
	}
}

// TestSummarize makes sure that SUMMARIZE takes the name of a table, and shows of it what the caller
// sees.
func TestSummarize(t *testing.T) {
	t.Parallel()
	s := openChat(t)
	s.exec("CREATE POLICY p ON messages USING (author = current_user_id()); CREATE SCHEMA closed; CREATE TABLE closed.t (id INT PRIMARY KEY)")
	s.exec("CREATE VIEW seen AS SELECT * FROM messages")
	for _, name := range []string{"messages", "default.messages", "seen"} {
		for who, want := range map[string]string{"ann": "1", "root": "4"} {
			caller := identity.Caller{Name: who, Admin: who == "root", AllRows: who == "root"}
			got, err := s.runAs(caller, "SUMMARIZE "+name)
			if err != nil || len(got.rows) != 4 || got.rows[0][0] != "id" || got.rows[0][3] != want {
				t.Errorf("%s sees of %s %v, %v", who, name, got.rows, err)
			}
		}
	}
	_, err := s.runAs(identity.Caller{Name: "ann"}, "SUMMARIZE closed.t")
	if p := problem.As(err); p == nil || p.Message != "permission denied for table closed.t" {
		t.Errorf("without a right: %v", err)
	}
}
