package query

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/security/identity"
)

// TestStoredPoliciesKeepTheirMeaning has conditions that a query would read differently, or refuse.
func TestStoredPoliciesKeepTheirMeaning(t *testing.T) {
	t.Parallel()
	s := openChat(t)
	const inRooms = "room IN (SELECT room FROM members)"
	for _, c := range []struct{ name, using, want string }{
		{"former name", "EXISTS (SELECT FROM members WHERE room = posts.room)", "1 2"},
		{"case of a qualifier", `EXISTS (SELECT FROM members "Messages" WHERE room = messages.room)`, "1 2"},
		{"schema of a qualifier", `EXISTS (SELECT FROM members messages WHERE room = "default".messages.room)`, "1 2"},
		{"alias of an item", "room IN (SELECT room AS author FROM members WHERE member = author)", "1"},
		{"aggregate in EXISTS", "EXISTS (SELECT count(*) FROM members m WHERE m.room = messages.room)", "1 2"},
		{"DISTINCT ON", "room IN (SELECT DISTINCT ON (true) room FROM members ORDER BY nothing)", "1 2"},
		{"type of the caller", "id > current_user_id()", "3 4"},
		{"invalid constant", "id = 'x'", ""},
		{"many subqueries", strings.Repeat(inRooms+" AND ", 100) + "true", "1 2"},
	} {
		s.storeLegacyPolicy("messages", "p", c.using)
		got, err := s.runAs(identity.Caller{Name: "2"}, "SELECT id FROM messages")
		if err != nil || strings.Join(ids(got), " ") != c.want {
			t.Errorf("%s: got %v, %v; want %s", c.name, ids(got), err, c.want)
		}
		s.exec("DROP POLICY p ON messages")
	}
}
