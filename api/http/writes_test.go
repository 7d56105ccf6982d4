package http

import (
	"net/http"
	"strconv"
	"strings"
	"testing"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
)

// writes posts writes and returns the response statuses.
func (s *stack) writes(writes ...string) string {
	s.t.Helper()
	var reply wire.WritesReply
	s.do(http.MethodPost, "/v1/writes", strings.NewReader(`{"writes":[`+strings.Join(writes, ",")+`]}`)).decode(s.t, &reply)
	statuses := make([]string, len(reply.Answers))
	for i, a := range reply.Answers {
		statuses[i] = strconv.Itoa(a.Status)
	}
	return strings.Join(statuses, " ")
}

func TestWritesAreAppliedInOrderUpToAFailure(t *testing.T) {
	t.Parallel()
	s := newStack(t, RequestLimits{})
	s.sql("CREATE TABLE t (id INT PRIMARY KEY, log TEXT); CREATE USER ann; GRANT SELECT ON t TO ann")
	const insert, remove = `{"type":"rows","table":"t","body":{"id":1}}`, `{"type":"rows","table":"t","mode":"delete","body":{"id":1}}`
	for range 2 { // the retry changes nothing, even for the write that matched no row
		got := s.writes(
			`{"type":"sql","idempotency_key":"a","body":{"sql":"UPDATE t SET log = log || 'a'"}}`,
			`{"type":"rows","idempotency_key":"b","table":"t","body":{"id":1,"log":"b"}}`,
			`{"type":"sql","idempotency_key":"c","body":{"sql":"UPDATE t SET log = log || 'c'"}}`,
			insert, remove)
		if log := first(s.sql("SELECT log FROM t")); got != "200 200 200 409" || log != `"bc"` {
			t.Errorf("the answers are %s, and the row has %s", got, log)
		}
	}
	if got := s.writes(`{"type":"sql","body":{"sql":"SELECT 1; SELECT * FROM nowhere"}}`, remove); strings.Contains(got, " ") {
		t.Errorf("after a statement that failed: %s", got)
	}
	if got := s.serveAs(t, identity.Caller{Name: "ann", Access: identity.Connect | identity.Select}).writes(remove); got != "403" {
		t.Errorf("without the right: %s", got)
	}
	for body, code := range map[string]problem.Code{
		remove + `,{"type":"subscribe"}`:               problem.BadRequest,
		strings.Repeat(remove+",", maxWrites) + remove: problem.BodyTooLarge,
	} {
		s.checkError(s.do(http.MethodPost, "/v1/writes", strings.NewReader(`{"writes":[`+body+`]}`)), "writes", code)
	}
	if got := first(s.sql("SELECT count(*) FROM t")); got != "1" {
		t.Errorf("refused requests have left %s rows", got)
	}
}
