package shell

import (
	"bytes"
	"errors"
	"io"
	"net/http"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"kalamlog.dev/kalam/api/wire"
)

// refusingServer refuses its first requests, and records the time of each.
type refusingServer struct {
	refusals    int
	body        string
	transaction string
	times       []time.Time
}

func (s *refusingServer) RoundTrip(*http.Request) (*http.Response, error) {
	s.times = append(s.times, time.Now())
	status, body := http.StatusServiceUnavailable, s.body
	if len(s.times) > s.refusals {
		status, body = http.StatusOK, `{"results":[{"row_count":1}]}`
	}
	return &http.Response{StatusCode: status, Header: http.Header{wire.TransactionHeader: {s.transaction}}, Body: io.NopCloser(strings.NewReader(body))}, nil
}

// run runs a script on the server, and returns the notices and errors.
func (s *refusingServer) run(t *testing.T, o Options, sql string) (string, error) {
	var notes bytes.Buffer
	o.Format, o.Out, o.Err = Table, io.Discard, &notes
	o.Connect = func(string) (*Server, error) {
		return &Server{URL: "http://played", HTTP: &http.Client{Transport: s}, Slow: func(message string) { notes.WriteString(message + "\n") }}, nil
	}
	err := Script(t.Context(), o, []string{sql})
	return notes.String(), err
}

const unwritten = `{"error":{"code":"overloaded","message":"busy; nothing was written","statement":1,"retry_after":1}}`

func TestRefusedRequestIsRepeatedOnlyIfThatIsSafe(t *testing.T) {
	t.Parallel()
	const unknown = `{"error":{"code":"overloaded","message":"busy","statement":1}}`
	for name, c := range map[string]struct {
		sql, body, transaction string
		options                Options
		repeated               bool
	}{
		"nothing was written": {sql: "DELETE FROM t", body: unwritten, repeated: true},
		"before the start":    {sql: "CALL p()", body: `{"error":{"code":"rate_limited","retry_after":1}}`, repeated: true},
		"with a key":          {sql: "CALL p()", body: unknown, options: Options{Key: "k"}, repeated: true},
		"unknown outcome":     {sql: "DELETE FROM t", body: unknown},
		"a later statement":   {sql: "DELETE FROM t; DELETE FROM u", body: strings.Replace(unwritten, `"statement":1`, `"statement":2`, 1)},
		"a procedure":         {sql: "CALL p()", body: unwritten},
		"in steps":            {sql: "DELETE FROM t", body: unwritten, options: Options{Request: wire.SQLRequest{Atomic: new(false)}}},
		"failed transaction":  {sql: "DELETE FROM t", body: unwritten, transaction: wire.Failed, options: Options{Key: "k"}},
		"another error":       {sql: "DELETE FROM t", body: strings.Replace(unwritten, "overloaded", "shutting_down", 1)},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := &refusingServer{refusals: 1, body: c.body, transaction: c.transaction}
			notes, err := s.run(t, c.options, c.sql)
			if c.repeated && (err != nil || len(s.times) != 2 || s.times[1].Sub(s.times[0]) < time.Second) ||
				!c.repeated && (!errors.Is(err, ErrFailed) || len(s.times) != 1) {
				t.Errorf("%s: requests at %v, %v\n%s", name, s.times, err, notes)
			}
		})
	}
}

func TestLastingOverloadIsReported(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		s, began := &refusingServer{refusals: 1000, body: unwritten}, time.Now()
		notes, err := s.run(t, Options{}, "DELETE FROM t")
		if took := time.Since(began); !errors.Is(err, ErrFailed) || took < retryPatience/2 || took > retryPatience {
			t.Errorf("after %s: %v", took, err)
		}
		if !strings.HasPrefix(notes, "trying again: busy; nothing was written\nerror: busy") {
			t.Errorf("the notes are\n%s", notes)
		}
	})
}
