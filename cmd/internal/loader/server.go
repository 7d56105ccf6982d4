package loader

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"net/http"
	"net/url"
	"strings"
	"time"

	"kalamlog.dev/kalam/api/wire"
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

// sqlAt is sql that also returns the position of the result.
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
	if err := s.post(ctx, "/v1/sql", http.Header{"Content-Type": {"application/json"}}, body, &reply); err != nil || len(reply.Results) == 0 {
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

// rows writes NDJSON, and repeats the request while the server cannot be reached: the key makes it
// take effect once.
func (s *Server) rows(ctx context.Context, path, key string, body []byte) (*written, error) {
	deadline := time.NewTimer(patience)
	defer deadline.Stop()
	header := http.Header{"Content-Type": {"application/x-ndjson"}, "Idempotency-Key": {key}}
	for pause := 100 * time.Millisecond; ; pause = min(2*pause, 5*time.Second) {
		reply := &written{}
		err := s.post(ctx, path, header, body, reply)
		var refused *refusal
		if err == nil || errors.As(err, &refused) && !refused.passes() {
			return reply, err
		}
		select {
		case <-time.After(pause/2 + rand.N(pause)):
		case <-deadline.C:
			return nil, fmt.Errorf("the server could not be reached for %s: %w", patience, err)
		case <-ctx.Done():
			return nil, ctx.Err()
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
		return &refusal{answer.StatusCode, failed.Error.Code, failed.Error.Message, optionsAsFlags.Replace(failed.Error.Hint)}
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
