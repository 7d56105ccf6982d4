package shell

import (
	"bytes"
	"context"
	"io"
	"net/http"
	"strings"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cmd/internal/reach"
	"kalamlog.dev/kalam/cmd/internal/terminal"
)

const (
	retryPatience = 30 * time.Second // of pauses, after which a refusal is final
	noticeAfter   = time.Second      // of pauses, after which Server.Slow is called
)

// post sends a request, and repeats it while the server asks for a pause and that is safe. To close
// its context cancels the statements.
func (s *Server) post(ctx context.Context, accept, key string, r *wire.SQLRequest) (*http.Response, error) {
	var waited time.Duration
	for n := 0; ; n++ {
		response, err := s.postOnce(ctx, accept, key, r)
		if err != nil || response.StatusCode != http.StatusTooManyRequests && response.StatusCode != http.StatusServiceUnavailable {
			return response, err
		}
		raw, reply, err := decode(response.Body)
		_ = response.Body.Close()
		if err != nil {
			return nil, err
		}
		response.Body = io.NopCloser(bytes.NewReader(raw))
		if reply.Error == nil || response.Header.Get(wire.TransactionHeader) == wire.Failed || key == "" && !hadNoEffect(r, reply) {
			return response, nil
		}
		asked := reach.AskedPause(reply.Error)
		pause := reach.Pause(asked, n)
		if deadline, ok := ctx.Deadline(); asked == 0 || waited+pause > retryPatience || ok && time.Until(deadline) < pause {
			return response, nil
		}
		if s.Slow != nil && waited < noticeAfter && waited+pause >= noticeAfter {
			s.Slow("trying again: " + terminal.Clean(reply.Error.Message))
		}
		waited += pause
		select {
		case <-time.After(pause):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
	}
}

// hadNoEffect reports whether a refusal proves that nothing of a request was applied. The code
// overloaded alone does not. The message concerns only the last write, so it is enough only for a
// statement that makes a single one.
func hadNoEffect(r *wire.SQLRequest, reply *wire.SQLReply) bool {
	e, unwritten := reply.Error, strings.HasSuffix(reply.Error.Message, "nothing was written")
	switch {
	case len(reply.Results) > 0 || e.Statement > 1:
		return false
	case e.Statement == 0: // no statement has started
		return unwritten || e.Code == "rate_limited"
	}
	statements, _ := split(r.SQL)
	if !unwritten || len(statements) == 0 || r.Atomic != nil && !*r.Atomic {
		return false
	}
	verb := scan(statements[0].text)[0]
	return verb.is(writes...) || verb.is("SELECT", "FROM")
}
