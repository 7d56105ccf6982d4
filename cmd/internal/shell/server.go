package shell

import (
	"bytes"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"

	"kalamlog.dev/kalam/api/wire"
)

// Server is where statements run.
type Server struct {
	URL  string       // without a slash at the end
	HTTP *http.Client // signs the requests

	// Token returns the token with which it does, when that expires; nil: it does not.
	Token func(context.Context) (string, error)

	// Slow is called once for a request that the server has postponed for a noticeable time. It may be
	// nil.
	Slow func(message string)
}

// The media types of results.
const (
	mediaJSON   = "application/json"
	mediaNDJSON = "application/x-ndjson"
	mediaCSV    = "text/csv"
)

// postOnce sends a request. To close its context cancels the statements.
func (s *Server) postOnce(ctx context.Context, accept, key string, r *wire.SQLRequest) (*http.Response, error) {
	body, err := json.Marshal(r)
	if err != nil {
		return nil, fmt.Errorf("encode request: %w", err)
	}
	req, err := http.NewRequestWithContext(ctx, http.MethodPost, s.URL+"/v1/sql", bytes.NewReader(body))
	if err != nil {
		return nil, fmt.Errorf("make request: %w", err)
	}
	req.Header.Set("Content-Type", mediaJSON)
	req.Header.Set("Accept", accept)
	if key != "" {
		req.Header.Set("Idempotency-Key", key)
	}
	reply, err := s.HTTP.Do(req)
	if err != nil {
		return nil, fmt.Errorf("send statements: %w", err)
	}
	return reply, nil
}

// RefusedError is what a server answers in place of a result that the shell itself has asked for.
type RefusedError struct{ Reply wire.Error }

func (e *RefusedError) Error() string { return e.Reply.Message }

// request returns one whose parameters are texts.
func request(sql string, params []string) *wire.SQLRequest {
	r := &wire.SQLRequest{SQL: sql}
	for _, p := range params {
		raw, _ := json.Marshal(p) // a string always has a JSON text
		r.Params = append(r.Params, raw)
	}
	return r
}

// ask runs statements of the shell's own.
func (s *Server) ask(ctx context.Context, sql string, params ...string) ([]wire.Result, error) {
	res, err := s.post(ctx, mediaJSON, "", request(sql, params))
	if err != nil {
		return nil, err
	}
	defer res.Body.Close()
	_, reply, err := decode(res.Body)
	if err != nil {
		return nil, err
	}
	if reply.Error != nil {
		return nil, &RefusedError{Reply: *reply.Error}
	}
	return reply.Results, nil
}

// decode reads a reply in JSON, and returns its text too.
func decode(body io.Reader) ([]byte, *wire.SQLReply, error) {
	raw, err := io.ReadAll(body)
	if err != nil {
		return nil, nil, fmt.Errorf("the reply ended early: %w", err)
	}
	var reply wire.SQLReply
	if err := json.Unmarshal(raw, &reply); err != nil {
		return nil, nil, fmt.Errorf("the reply is not a result, is this a Kalam server? %w", err)
	}
	return raw, &reply, nil
}
