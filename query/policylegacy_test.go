package query

import (
	"bytes"
	"log/slog"
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rights"
	"kalamlog.dev/kalam/query/policy"
)

// storeLegacyPolicy writes a policy as earlier releases did: without a change of its table.
func (s *stack) storeLegacyPolicy(table, name, using string) {
	s.Helper()
	c := s.state.Catalog()
	t, err := c.Table("default", table)
	s.must(err)
	p := rights.Policy{
		Table: t.ID, Name: name, For: identity.Select | identity.Write, Using: using, Schema: "default",
		Created: fixedClock{}.Now().UnixMicro(),
	}
	row, err := p.Row()
	s.must(err)
	m, err := c.TableByID(catalog.SystemPolicies).RowMutation(mutation.Insert, row)
	s.must(err)
	_, err = s.writer.Write(as("root"), &mutation.Batch{Mutations: []mutation.Mutation{m}})
	s.must(err)
}

func TestPoliciesOfEarlierReleases(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	const (
		own     = "member = current_user_id()"
		inRooms = "room IN (SELECT room FROM members)"
		mates   = "room IN (SELECT room FROM members WHERE member = current_user_id())"
	)
	for _, c := range []struct {
		name, members, then, want string
		warns                     bool
	}{
		{"keep their meaning", own, "SELECT 1", "1 2", true},
		{"keep it beside a new policy", own, "CREATE POLICY other ON messages USING (false)", "1 2", true},
		{"may be recursive", mates, "SELECT 1", "1 2", true},
		{"change when stated again", own, "ALTER POLICY p ON messages USING (" + inRooms + ")", "1", false},
		{"apply a policy that comes later", "", "CREATE POLICY p ON members USING (" + own + ")", "1", false},
		{"read a table without policies", "", "SELECT 1", "1 2", false},
		{"leave row security on", "", "DROP POLICY p ON messages", "", false},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := openChat(t)
			s.storeLegacyPolicy("messages", "p", inRooms)
			if c.members != "" {
				s.storeLegacyPolicy("members", "p", c.members)
			}
			s.exec(c.then)
			got, err := s.runAs(identity.Caller{Name: "bob"}, "SELECT id FROM messages")
			if err != nil || strings.Join(ids(got), " ") != c.want {
				t.Errorf("bob sees %v, %v; want %s", ids(got), err, c.want)
			}
			var logged bytes.Buffer
			policy.WarnOfLegacy(s.state.Catalog(), slog.New(slog.NewTextHandler(&logged, nil)))
			if strings.Contains(logged.String(), "policy=p table=default.messages reads=default.members") != c.warns {
				t.Errorf("the log has %q", logged.String())
			}
		})
	}
}

func TestLegacyPatternsAreWarnedOf(t *testing.T) {
	t.Parallel()
	s := openChat(t)
	s.storeLegacyPolicy("members", "pattern", "member ~ current_user_id()")
	s.storeLegacyPolicy("members", "like", "member ~~ 'a%'")
	var logged bytes.Buffer
	policy.WarnOfLegacy(s.state.Catalog(), slog.New(slog.NewTextHandler(&logged, nil)))
	if got := logged.String(); !strings.Contains(got, "policy=pattern") || strings.Contains(got, "policy=like") {
		t.Errorf("the log has %q", got)
	}
}

// Earlier releases accepted HAVING after DISTINCT and ignored it.
func TestLegacyHavingFailsClosed(t *testing.T) {
	t.Parallel()
	s := openChat(t)
	s.storeLegacyPolicy("messages", "p", "room IN (SELECT DISTINCT room FROM members GROUP BY room, member HAVING member = current_user_id())")
	if got, err := s.runAs(identity.Caller{Name: "bob"}, "SELECT id FROM messages"); err == nil {
		t.Errorf("bob sees %v", ids(got))
	}
}

func TestLegacyPatternsMatchTheWholeText(t *testing.T) {
	suite.Long(t)
	t.Parallel()
	for _, c := range []struct{ using, then, want string }{
		{"name ~ current_user_id()", "SELECT 1", "1"},
		{"name!~current_user_id()", "SELECT 1", "2 3"},
		{"name ~ 'a.n' AND ~id < 0 AND name <> '~' AND name ~~ 'a%'", "SELECT 1", "1"},
		{"id IN (SELECT id FROM people WHERE (name) ~ 'ann')", "SELECT 1", "1"},
		{"name ~ current_user_id()", "ALTER POLICY p ON people WITH CHECK (true)", "1"},
		{"name ~ current_user_id()", "ALTER POLICY p ON people RENAME TO q", "1"},
		{"name ~ current_user_id()", "ALTER POLICY p ON people USING (name ~ current_user_id())", "1 2"},
	} {
		s := openStack(t)
		s.exec("CREATE TABLE people (id INT PRIMARY KEY, name TEXT); INSERT INTO people VALUES (1, 'ann'), (2, 'joanna'), (3, 'bob')")
		s.storeLegacyPolicy("people", "p", c.using)
		s.exec(c.then)
		for _, where := range []string{"id IN (1, 2, 3)", "length(name) > 0 ORDER BY name || ''"} {
			got, err := s.runAs(identity.Caller{Name: "ann"}, "SELECT id FROM people WHERE "+where)
			if err != nil || strings.Join(ids(got), " ") != c.want {
				t.Errorf("%s; %s: ann sees %v, %v; want %s", c.using, c.then, ids(got), err, c.want)
			}
		}
	}
}
