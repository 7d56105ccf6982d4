package query

import (
	"strings"
	"testing"

	"kalamlog.dev/kalam/internal/security/identity"
)

// TestPoliciesFollowRenames stores its policies as an earlier release did, in which ~ matched the whole text.
func TestPoliciesFollowRenames(t *testing.T) {
	t.Parallel()
	const (
		inRooms = "room IN (SELECT room FROM members WHERE member = current_user_id())"
		wrote   = "EXISTS (SELECT 1 FROM members WHERE member = author)"
	)
	for _, c := range []struct {
		name, using, rename, want string
		refused                   bool
	}{
		{name: "own column", using: "'é' <> '' AND AUTHOR = 'eve'", rename: `messages RENAME author TO "Order By"`, want: "2 3 4"},
		{name: "keyword", using: `"author"IS NULL OR author = 'ann'`, rename: `messages RENAME author TO "user"`, want: "1"},
		{name: "whole match", using: "body ~ 'h.' AND body::TEXT == body", rename: "messages RENAME body TO words", want: "1"},
		{name: "inner", using: inRooms, rename: "members RENAME room TO place", want: "1 2"},
		{name: "outer", using: inRooms, rename: "messages RENAME room TO place", want: "1 2"},
		{name: "inner captures", using: wrote, rename: "members RENAME member TO author", want: "1"},
		{name: "unused column captures", using: wrote, rename: "members RENAME muted TO author", want: "1"},
		{name: "outer is captured", using: wrote, rename: "messages RENAME author TO member", want: "1"},
		{name: "former table name", using: "EXISTS (SELECT FROM members WHERE room = posts . room)", rename: "messages RENAME room TO r", want: "1 2"},
		{name: "ordered item", using: "room = (SELECT room FROM members ORDER BY room DESC LIMIT 1)", rename: "members RENAME room TO r", want: "2"},
		{
			name: "alias captures", using: "room = (SELECT room AS r FROM members ORDER BY muted DESC LIMIT 1)",
			rename: "members RENAME muted TO r", want: "2",
		},
		{
			name: "exchange", using: "author = 'ann' OR body = 'closed'", want: "1 3",
			rename: "messages RENAME author TO x; ALTER TABLE messages RENAME body TO author; ALTER TABLE messages RENAME x TO body",
		},
		{
			name: "hidden table", using: "EXISTS (SELECT 1 FROM members messages WHERE member = author)",
			rename: "messages RENAME author TO member", want: "1", refused: true,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			t.Parallel()
			s := openChat(t)
			s.storeLegacyPolicy("messages", "p", c.using)
			for _, end := range []string{"ROLLBACK", "COMMIT"} {
				_, err := s.runAs(identity.Root, "BEGIN; ALTER TABLE "+c.rename+"; "+end)
				if (err != nil) != c.refused || err != nil && !strings.Contains(err.Error(), "another meaning") {
					t.Fatalf("%s: %v", end, err)
				}
				got, err := s.runAs(identity.Caller{Name: "ann"}, "SELECT id FROM messages")
				if err != nil || strings.Join(ids(got), " ") != c.want {
					t.Errorf("%s: got %v, %v; want %s", end, ids(got), err, c.want)
				}
			}
		})
	}
}
