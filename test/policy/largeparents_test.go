package policy

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"testing"

	"kalamlog.dev/kalam/api/wire"
)

// holdParents holds the commit of some statements on a referenced table.
func holdParents(t *testing.T, sql string) *heldCommit {
	h := &heldCommit{data: t.TempDir()}
	h.start(t)
	h.admin(`CREATE TABLE p (id INT PRIMARY KEY, u INT UNIQUE, n INT); INSERT INTO p SELECT range, nullif(range, 2), 0 FROM range(2000);
		CREATE TABLE c (id INT PRIMARY KEY, p INT REFERENCES p, u INT REFERENCES p (u)); CREATE TABLE d (p INT REFERENCES p);
		CREATE ROLE editor; GRANT SELECT, INSERT ON p, c, d TO editor`)
	h.hold(sql)
	return h
}

// interactively runs a statement and its commit in two requests.
func (h *heldCommit) interactively(sql string) {
	begun := h.send(h.t.Context(), "", http.MethodPost, "/v1/sql", h.body("BEGIN; "+sql, map[string]any{"session": "new"}))
	first, err := io.ReadAll(begun.Body)
	_, second := h.request("", http.MethodPost, "/v1/sql", h.body("COMMIT", map[string]any{"session": begun.Header.Get(wire.SessionHeader)}))
	if err := errors.Join(err, begun.Body.Close()); err != nil || bytes.Contains(append(first, second...), []byte(`"error"`)) {
		h.t.Errorf("%s: %s %s %v", sql, first, second, err)
	}
}

func TestChildrenAreWrittenDuringALargeCommit(t *testing.T) {
	t.Parallel()
	h := holdParents(t, "INSERT INTO p VALUES (-1, -1, 0); UPDATE p SET u = 2 WHERE id = 2; UPDATE p SET n = 1; INSERT INTO p VALUES (-2, -2, 0)")
	h.admin("INSERT INTO c VALUES (1, 2, 1), (2, 1999, 1999)")
	h.admin("BEGIN; INSERT INTO c VALUES (3, 2, 1); UPDATE c SET p = 5 WHERE id = 1; COMMIT")
	h.interactively("INSERT INTO c VALUES (4, 2, 1)")
	h.admin("INSERT INTO d SELECT range * 2 FROM range(1000)")

	h.wantWait("INSERT INTO c VALUES (5, -3, NULL)")
	h.wantWait("BEGIN; INSERT INTO d SELECT -1 FROM range(501); ROLLBACK")
	h.clients.Go(func() { h.admin("INSERT INTO c VALUES (6, -1, NULL)") })
	h.clients.Go(func() { h.admin("BEGIN; INSERT INTO c VALUES (7, -2, NULL); COMMIT") })
	h.clients.Go(func() { h.interactively("INSERT INTO c VALUES (8, NULL, 2)") })
	h.clients.Go(func() { h.interactively("INSERT INTO c VALUES (9, -2, -2)") })
	h.clients.Go(func() { h.admin("INSERT INTO d SELECT -2 FROM range(600)") })
	h.wantWait("INSERT INTO c VALUES (5, NULL, -3)")
	const counts = "SELECT (SELECT count(*) FROM c), (SELECT count(*) FROM d), sum(n) FROM p"
	h.wantRow(counts, "[4 1000 0]")
	h.resume()
	h.clients.Wait()
	h.wantRow(counts, "[8 1600 2001]")
}

func TestChildrenWaitForALargeRemoval(t *testing.T) {
	t.Parallel()
	h := holdParents(t, "UPDATE p SET n = 1; UPDATE p SET u = -7 WHERE id = 7")
	h.wantWait("INSERT INTO c VALUES (1, 7, 7)")
	h.resume()
	h.clients.Wait()
	h.wantRow("SELECT count(*) FROM c", "[0]")
}
