package query

import (
	"fmt"
	"testing"

	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
)

// BenchmarkPolicies compares a key read and a write of one row by a user who is subject to a policy,
// with a subquery, with those of the table's owner.
func BenchmarkPolicies(b *testing.B) {
	s := openStack(b)
	s.exec(`CREATE TABLE members (room BIGINT, member TEXT, PRIMARY KEY (member, room)); CREATE TABLE messages (id BIGINT PRIMARY KEY, room BIGINT, body TEXT);
		INSERT INTO members SELECT i % 50, 'u' || i // 50 FROM range(5000) r(i); INSERT INTO messages SELECT i, i % 50, 'text' FROM range(1000) r(i);
		CREATE POLICY p ON messages USING (room IN (SELECT room FROM members WHERE member = current_user_id()))`)
	id := 1000
	for _, user := range []string{"root", "u7"} {
		b.Run("read/"+user, func(b *testing.B) {
			for i := range b.N {
				if _, err := s.Lookup(as(user), "default", "messages", []datum.Value{datum.IntOf(datum.BigInt, int64(i%1000))}, log.Position{}); err != nil {
					b.Fatal(err)
				}
			}
		})
		for name, sql := range map[string]string{"insert": "INSERT INTO messages VALUES (%d, 3, 'x')", "update": "UPDATE messages SET body = 'y%d' WHERE id = 5"} {
			b.Run(name+"/"+user, func(b *testing.B) {
				for range b.N {
					id++
					var c collect
					if err := s.Run(as(user), Request{SQL: fmt.Sprintf(sql, id)}, &c); err != nil {
						b.Fatal(err)
					}
				}
			})
		}
	}
}
