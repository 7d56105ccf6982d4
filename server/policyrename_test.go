package server

import (
	"net/http"
	"testing"
)

func TestRenamedColumnsKeepLiveQueriesCorrect(t *testing.T) {
	for _, dialect := range []string{"kalam", "postgres"} {
		t.Run(dialect, func(t *testing.T) {
			s := startMarked(t)
			run := func(sql string) {
				t.Helper()
				s.expect(s.text("root", http.MethodPost, "/v1/sql", map[string]string{"sql": sql, "dialect": dialect}), `!"error"`)
			}
			run(`CREATE TABLE notes (id INT PRIMARY KEY, room INT, other INT); INSERT INTO notes VALUES (1, 1, 2), (66, 2, 1);
				GRANT SELECT, INSERT ON notes TO ann`)
			s.run("root", "GRANT SUBSCRIBE ON notes TO ann")
			run(`CREATE POLICY p ON notes USING (room = ANY (ARRAY(SELECT room FROM member WHERE name = current_user)))
				WITH CHECK (room / 1 = 1)`)
			var streams []*markedStream
			for _, sql := range []string{"SELECT id FROM notes", "SELECT id FROM notes ORDER BY id LIMIT 5", "SELECT a.id FROM notes a JOIN notes b USING (id)"} {
				streams = append(streams, s.subscribe("ann", map[string]any{"sql": sql}))
				streams[len(streams)-1].until("ready")
			}
			expect := func(part string) {
				t.Helper()
				for _, stream := range streams {
					s.expect(stream.untilText(part), `!"id":66`, `!"id":67`, "!event: error")
				}
			}
			run(`BEGIN; ALTER TABLE notes RENAME room TO x; ALTER TABLE notes RENAME other TO room;
				ALTER TABLE notes RENAME x TO other; COMMIT`)
			run("INSERT INTO notes VALUES (67, 2, 1), (31, 1, 2)")
			expect(`"id":31`)
			run("ALTER TABLE member RENAME name TO login; ALTER TABLE member RENAME room TO name")
			run("INSERT INTO notes VALUES (32, 3, 2); INSERT INTO member VALUES (3, 'ann', 3)")
			expect(`"id":32`)
			s.run("ann", "INSERT INTO notes VALUES (33, 1, 2)")
			s.expect(s.sql("ann", "INSERT INTO notes VALUES (34, 2, 1)"), "row-level security")
		})
	}
}
