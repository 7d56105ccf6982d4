package shell

import (
	"net/http"
	"slices"
	"testing"

	"kalamlog.dev/kalam/api/wire"
)

func TestLostTransactionDoesNotContinueInAutocommitMode(t *testing.T) {
	t.Parallel()
	restarted := serve(t, map[string]string{"SHOW": `{"error":{"code":"unknown_session"}}`})
	q, sent := sqlSession{id: "x", state: wire.InTransaction}, []string{}
	for _, sql := range []string{"DELETE FROM t", "ROLLBACK TO a", "DELETE FROM u", "COMMIT", "SELECT 1"} {
		_ = q.run(t.Context(), &Server{URL: restarted.url, HTTP: http.DefaultClient}, sql, func(id string) error {
			sent = append(sent, id)
			return ErrFailed
		})
	}
	if !slices.Equal(sent, []string{"x", "x", "x", "x", ""}) {
		t.Errorf("the sessions are %q", sent)
	}
}
