package query

import (
	"fmt"
	"slices"
	"testing"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/internal/testkit/seed"
	"kalamlog.dev/kalam/query/policy"
)

// TestBoundPoliciesAreRenewed lets two callers come back after random changes of what their policies
// have read, and compares what they get with what an engine says that remembers nothing. The key does
// not begin with the member, so the changes are read from the log.
func TestBoundPoliciesAreRenewed(t *testing.T) {
	t.Parallel()
	s := openStack(t)
	s.exec(`CREATE TABLE members (room BIGINT, place BIGINT, member TEXT, friend TEXT, PRIMARY KEY (room, place)); CREATE TABLE groups (id BIGINT PRIMARY KEY, member TEXT);
		CREATE TABLE messages (id BIGINT PRIMARY KEY, room BIGINT, author TEXT);
		CREATE POLICY a ON messages USING (room IN (SELECT room FROM members WHERE member = current_user_id()));
		CREATE POLICY b ON messages USING (author NOT IN (SELECT friend FROM members WHERE member = current_user_id() AND room IN (SELECT id FROM groups WHERE member = current_user_id())));
		CREATE POLICY c ON messages USING (EXISTS (SELECT 1 FROM members m WHERE m.room = messages.room AND m.member = author AND m.friend = current_user_id()))`)
	table, err := s.state.Catalog().Table("default", "messages")
	s.must(err)
	random := seed.Rand(t)
	name := func() string { return []string{"'ann'", "'bob'", "'eve'", "NULL"}[random.IntN(4)] }
	for range seed.Count(t, 100) {
		var changes []string
		for range 1 + random.IntN(3) {
			room, place := random.IntN(4), random.IntN(3)
			changes = append(changes, []string{
				fmt.Sprintf("INSERT INTO members VALUES (%d, %d, %s, %s) ON CONFLICT (room, place) DO UPDATE SET member = excluded.member, friend = excluded.friend", room, place, name(), name()),
				fmt.Sprintf("DELETE FROM members WHERE room = %d AND place = %d", room, place),
				fmt.Sprintf("UPDATE members SET friend = %s WHERE room = %d", name(), room),
				fmt.Sprintf("DELETE FROM groups WHERE id = %d", room),
				fmt.Sprintf("INSERT INTO groups VALUES (%d, %s) ON CONFLICT DO NOTHING", room, name()),
			}[random.IntN(5)])
		}
		for _, sql := range changes {
			s.exec(sql)
		}
		for _, caller := range []identity.Caller{{Name: "ann"}, {Name: "bob"}} {
			if random.IntN(3) == 0 {
				continue // it comes back later
			}
			renewed, err := s.Policies().For(t.Context(), caller, table, identity.Select, policy.Present)
			s.must(err)
			fresh, err := policy.New(s.state, s.log, s.Clock).For(t.Context(), caller, table, identity.Select, policy.Present)
			s.must(err)
			if got, want := expr.SQL(renewed.Using), expr.SQL(fresh.Using); got != want {
				t.Fatalf("after %q %s sees the rows with\n%s, and should see those with\n%s", changes, caller.Name, got, want)
			}
			if !slices.EqualFunc(renewed.Sets, fresh.Sets, func(a, b policy.Set) bool { return a.Table.ID == b.Table.ID && expr.SQL(a.Where) == expr.SQL(b.Where) }) {
				t.Fatalf("after %q the policies of %s watch other rows than they read", changes, caller.Name)
			}
		}
	}
}
