package rowapi

import (
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"net/url"
	"slices"

	"kalamlog.dev/kalam/api/http/writeorder"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/log/proxy"
)

// RunPath is the path of the requests for Handler.HostRun.
const RunPath = "/run"

// forwardedRun is the body of such a request. The response has a forwardedAnswer for each write.
type forwardedRun struct {
	Namespace, Table, Mode string
	Writes                 []forwardedWrite
}

type forwardedWrite struct {
	ID, Key string
	Atomic  bool
	Body    []byte
}

// forwardedAnswer is the zero value for a write that another node must repeat.
type forwardedAnswer struct {
	Status int
	Text   []byte
}

// maxForwards bounds the requests for one run. Each one that succeeds answers at least one write.
const maxForwards = 4

// forward passes the writes of a run that have failed for lack of a Raft group to another node, where they
// still share a commit.
func (k *Socket) forward(r *writeRun) {
	for range maxForwards {
		var writes []*runWrite
		var groups log.GroupSet
		for i := range r.writes {
			w := &r.writes[i]
			if missing, elsewhere := log.GroupsElsewhere(w.err); elsewhere && w.answer == nil {
				writes, groups = append(writes, w), groups|missing
			}
		}
		if writes == nil || k.handler.Proxy == nil {
			return
		}
		answers, err := k.send(r, writes, groups)
		for i, w := range writes {
			w.rows = nil
			if err != nil {
				w.err = err
			} else {
				w.answer, w.status = answers[i].Text, answers[i].Status
			}
		}
	}
}

func (k *Socket) send(r *writeRun, writes []*runWrite, groups log.GroupSet) (answers []forwardedAnswer, _ error) {
	if err := r.ticket.AwaitEarlier(r.ctx); err != nil { // they may be queued in the log of this node
		return nil, err
	}
	run := forwardedRun{Namespace: r.namespace, Table: r.table, Mode: r.mode}
	for _, w := range writes {
		m := w.request
		run.Writes = append(run.Writes, forwardedWrite{ID: m.ID, Key: m.IdempotencyKey, Atomic: m.Atomic, Body: m.Body})
	}
	body, _ := json.Marshal(&run) // it has only plain values
	reply, err := k.handler.Proxy.Do(r.ctx, &proxy.Request{
		Groups: groups, Repeatable: !slices.ContainsFunc(run.Writes, func(w forwardedWrite) bool { return w.Key == "" }), Whole: true,
		New: func() (*http.Request, error) {
			return &http.Request{
				Method: http.MethodPost, URL: &url.URL{Path: RunPath}, Header: http.Header{},
				Body: io.NopCloser(bytes.NewReader(body)), ContentLength: int64(len(body)),
			}, nil
		},
	})
	if err != nil {
		return nil, err
	}
	defer reply.Body.Close()
	if err := json.NewDecoder(reply.Body).Decode(&answers); err != nil {
		return nil, fmt.Errorf("read the answers of another node: %w", err)
	}
	if len(answers) != len(writes) {
		return nil, fmt.Errorf("another node has answered %d of %d writes", len(answers), len(writes))
	}
	return answers, nil
}

// HostRun serves a request for RunPath from the proxy of another node.
func (s *Handler) HostRun(w http.ResponseWriter, request *http.Request) {
	var sent forwardedRun
	if err := json.NewDecoder(request.Body).Decode(&sent); err != nil || len(sent.Writes) == 0 {
		proxy.Fail(w, cmp.Or[error](err, log.Elsewhere(0)))
		return
	}
	r := &writeRun{namespace: sent.Namespace, table: sent.Table, mode: sent.Mode, ctx: request.Context(), ticket: writeorder.Unordered()}
	for _, one := range sent.Writes {
		r.writes = append(r.writes, runWrite{request: &wire.SocketRequest{
			ID: one.ID, Namespace: r.namespace, Table: r.table, Mode: r.mode, IdempotencyKey: one.Key, Atomic: one.Atomic, Body: one.Body,
		}})
	}
	s.attempt(r)
	if !slices.ContainsFunc(r.writes, func(w runWrite) bool { return !proxy.IsRefusal(w.err) }) {
		proxy.Fail(w, r.writes[0].err)
		return
	}
	answers, catchUp := make([]forwardedAnswer, len(r.writes)), s.Log.NewCatchUp()
	for i := range r.writes {
		if one := &r.writes[i]; !proxy.IsRefusal(one.err) {
			s.answer(r.ctx, request, one, catchUp)
			answers[i] = forwardedAnswer{Status: one.status, Text: one.answer}
		}
	}
	s.Proxy.Stamp(w.Header())
	_ = json.NewEncoder(w).Encode(answers) // the other node notices a lost connection
}
