package shell

import (
	"cmp"
	"context"
	"errors"
	"net/http"
	"slices"
	"time"

	"kalamlog.dev/kalam/api/wire"
)

// sqlSession is the shell's session on the server. It is opened by the first input that needs one,
// so other input works through any load balancer and across restarts. The zero value is no session.
type sqlSession struct {
	id    string
	state string // a value of wire.TransactionHeader, or empty if the last response had none
}

// sessionTimeout bounds the requests that manage a session, which Ctrl-C does not cancel.
const sessionTimeout = 10 * time.Second

var errOpenTransaction = errors.New("the input ended without COMMIT, so the open transaction was rolled back")

func (q *sqlSession) inTransaction() bool { return q.id != "" && q.state != wire.Idle }

// mark returns the character that the prompt shows, as in psql.
func (q *sqlSession) mark() string {
	if q.id == "" {
		return ""
	}
	return map[string]string{wire.InTransaction: "*", wire.Failed: "!", "": "?"}[q.state]
}

// run calls send with the ID of the session for sql, or with "" if there is none.
func (q *sqlSession) run(ctx context.Context, server *Server, sql string, send func(id string) error) error {
	if q.id == "" && needsSession(sql) {
		if err := q.probe(ctx, server); err != nil {
			return err
		}
	}
	if q.id == "" {
		return send("")
	}
	wasIdle := !q.inTransaction()
	q.state = ""
	err := send(q.id)
	if q.state != "" {
		return err
	}
	// The rest of a lost transaction must not run in autocommit mode, so its ID stays until its end.
	if lost, ok := errors.AsType[*RefusedError](q.probe(ctx, server)); ok && lost.Reply.Code == "unknown_session" {
		if q.state = wire.Failed; !leavesTransaction(sql, !wasIdle) {
			*q = sqlSession{}
		}
	}
	return err
}

// probe opens the session if necessary, and reads its state.
func (q *sqlSession) probe(ctx context.Context, server *Server) error {
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sessionTimeout)
	defer cancel()
	response, err := server.post(ctx, mediaJSON, "", &wire.SQLRequest{SQL: "SHOW application_name", Session: cmp.Or(q.id, wire.NewSession)})
	if err != nil {
		return err
	}
	defer response.Body.Close()
	q.observe(response)
	_, reply, err := decode(response.Body)
	if err == nil && reply.Error != nil {
		return &RefusedError{Reply: *reply.Error}
	}
	return err
}

func (q *sqlSession) observe(r *http.Response) {
	if id := r.Header.Get(wire.SessionHeader); id != "" {
		q.id, q.state = id, r.Header.Get(wire.TransactionHeader)
	}
}

// close ends the session. It returns errOpenTransaction if that rolls back a transaction.
func (q *sqlSession) close(ctx context.Context, server *Server) error {
	if q.id == "" {
		return nil
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), sessionTimeout)
	defer cancel()
	if r, err := http.NewRequestWithContext(ctx, http.MethodDelete, server.URL+"/v1/sessions/"+q.id, nil); err == nil {
		if response, err := server.HTTP.Do(r); err == nil { // otherwise the session expires
			_ = response.Body.Close()
		}
	}
	open := q.inTransaction()
	if *q = (sqlSession{}); open {
		return errOpenTransaction
	}
	return nil
}

// needsSession reports whether sql leaves state for later input.
func needsSession(sql string) bool {
	statements, _ := split(sql)
	return leavesTransaction(sql, false) || slices.ContainsFunc(statements, func(s statement) bool {
		words := scan(s.text)
		return words[0].is("PREPARE") || words[0].is("SET") && !hasWord(words, "LOCAL") ||
			words[0].is("SELECT") && hasWord(words, "NEXTVAL") || words[0].is(endWords...) && hasWord(words, "CHAIN")
	})
}

var endWords = []string{"COMMIT", "END", "ROLLBACK", "ABORT"}

// leavesTransaction reports whether a transaction is open after sql, given whether one was before.
func leavesTransaction(sql string, open bool) bool {
	statements, _ := split(sql)
	for _, s := range statements {
		words := scan(s.text)
		open = words[0].is("BEGIN", "START") || open && (!words[0].is(endWords...) || hasWord(words, "TO", "CHAIN"))
	}
	return open
}

func hasWord(tokens []token, words ...string) bool {
	return slices.ContainsFunc(tokens, func(t token) bool { return t.is(words...) })
}
