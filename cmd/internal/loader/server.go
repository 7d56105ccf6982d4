package loader

import (
	"bytes"
	"context"
	"crypto/rand"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"strings"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cmd/internal/reach"
	"kalamlog.dev/kalam/internal/format/jsontext"
	"kalamlog.dev/kalam/internal/problem"
)

// patience is how long a server that does not answer is asked again.
const patience = 5 * time.Minute

// Server is where the rows go.
type Server struct {
	URL  string
	HTTP *http.Client
}

// written is the reply to a part.
type written struct {
	wire.WriteReply
	replayed bool // it had been written before
}

// refusal is what the server has against a request.
type refusal struct {
	status int
	code   string
	text   string
	hint   string
	pause  time.Duration // that the server asks for before a retry
}

// Error implements error.
func (r *refusal) Error() string {
	if r.hint == "" {
		return r.text
	}
	return r.text + "\nhint: " + r.hint
}

// aboutRow reports whether the content of a row is the cause.
func (r *refusal) aboutRow() bool {
	if r.code == string(problem.AlreadyApplied) {
		return false
	}
	return r.status == http.StatusBadRequest || r.status == http.StatusConflict || r.status == http.StatusUnprocessableEntity ||
		r.code == string(problem.KeyNotFound)
}

// passes reports whether the same request may succeed later.
func (r *refusal) passes() bool {
	return r.status == http.StatusTooManyRequests || r.status >= http.StatusInternalServerError && r.code != "disk_full" && r.code != "internal"
}

// sql runs a statement and returns its rows, with each value as text and NULL as "".
func (s *Server) sql(ctx context.Context, text string, params ...string) ([][]string, error) {
	rows, _, err := s.sqlAt(ctx, text, params...)
	return rows, err
}

// sqlAt is sql that also returns the position of the result. It repeats the statement only while the
// server asks for a pause, so that a wrong address fails at once.
func (s *Server) sqlAt(ctx context.Context, text string, params ...string) (rows [][]string, position string, err error) {
	request := wire.SQLRequest{SQL: text, AtLeast: "latest"}
	for _, p := range params {
		request.Params = append(request.Params, jsontext.AppendString(nil, []byte(p)))
	}
	body, err := json.Marshal(request)
	if err != nil {
		return nil, "", err
	}
	var reply wire.SQLReply
	header := http.Header{"Content-Type": {"application/json"}, "Idempotency-Key": {rand.Text()}}
	err = repeat(ctx, func() (again bool, err error) {
		err = s.post(ctx, "/v1/sql", header, body, &reply)
		refused, ok := errors.AsType[*refusal](err)
		return ok && refused.pause > 0, err
	})
	if err != nil || len(reply.Results) == 0 {
		return nil, "", err
	}
	for _, values := range reply.Results[0].Rows {
		row := make([]string, len(values))
		for i, v := range values {
			row[i] = jsontext.Unquote(v)
		}
		rows = append(rows, row)
	}
	return rows, reply.Results[0].Position, nil
}

// rows writes NDJSON, and repeats the request while the server is overloaded or cannot be reached:
// the key makes it take effect once.
func (s *Server) rows(ctx context.Context, path, key string, body []byte) (*written, error) {
	header := http.Header{"Content-Type": {"application/x-ndjson"}, "Idempotency-Key": {key}}
	var reply written
	err := repeat(ctx, func() (again bool, err error) {
		reply = written{}
		err = s.post(ctx, path, header, body, &reply)
		refused, ok := errors.AsType[*refusal](err)
		return err != nil && (!ok || refused.passes()), err
	})
	return &reply, err
}

// repeat calls attempt with growing pauses for as long as it asks for that, or until patience ends.
func repeat(ctx context.Context, attempt func() (again bool, err error)) error {
	deadline := time.NewTimer(patience)
	defer deadline.Stop()
	for n := 0; ; n++ {
		again, err := attempt()
		if !again {
			return err
		}
		var asked time.Duration
		if refused, ok := errors.AsType[*refusal](err); ok {
			asked = refused.pause
		}
		select {
		case <-time.After(reach.Pause(asked, n)):
		case <-deadline.C:
			return fmt.Errorf("the server was unavailable for %s: %w", patience, err)
		case <-ctx.Done():
			return ctx.Err()
		}
	}
}

func (s *Server) post(ctx context.Context, path string, header http.Header, body []byte, reply any) error {
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.URL+path, bytes.NewReader(body))
	if err != nil {
		return err
	}
	req.Header = header
	answer, err := s.HTTP.Do(req)
	if err != nil {
		return err
	}
	defer answer.Body.Close()
	raw, err := io.ReadAll(answer.Body)
	if err != nil {
		return fmt.Errorf("the reply ended early: %w", err)
	}
	var failed struct {
		Error *wire.Error `json:"error"`
	}
	if err := json.Unmarshal(raw, &failed); err != nil {
		return fmt.Errorf("the reply is not Kalam's: status %d", answer.StatusCode)
	}
	if failed.Error != nil {
		return &refusal{answer.StatusCode, failed.Error.Code, failed.Error.Message, optionsAsFlags.Replace(failed.Error.Hint), reach.AskedPause(failed.Error)}
	}
	if w, ok := reply.(*written); ok {
		w.replayed = answer.Header.Get("Idempotency-Replayed") != ""
	}
	return json.Unmarshal(raw, reply)
}

// tablePath is where the rows of a table are written.
func tablePath(namespace, name string, query url.Values) string {
	path := "/v1/tables/" + url.PathEscape(namespace) + "/" + url.PathEscape(name) + "/rows"
	if len(query) > 0 {
		path += "?" + strings.ReplaceAll(query.Encode(), "+", "%20")
	}
	return path
}
