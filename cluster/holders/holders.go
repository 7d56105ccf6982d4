// Package holders streams data from the nodes that hold a placed Raft group. Unlike log.Placement.Call,
// it lets the caller choose the node, and its replies have no size limit.
//
// A request is JSON. A reply ends with a trailer that has either its checksum or the handler's error.
// Both sides abandon a call when the other node stops responding to the cluster's polls.
package holders

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"errors"
	"fmt"
	"hash"
	"io"
	"net/http"
	"slices"
	"strconv"
	"time"

	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
)

const (
	pathPrefix     = "/peer/v1/holders/"
	outcomeTrailer = "Kalam-Outcome"
	maxRequest     = 1 << 20

	// A call is abandoned when the other node has been silent in silentLooks consecutive looks.
	lookEvery   = time.Second
	silentLooks = 10
)

// Peers calls the holders of groups, and answers their calls. It is safe for concurrent use.
type Peers struct {
	log    *log.Log
	net    *peer.Net
	client *http.Client
}

// New returns the Peers of a node. n is nil if the node is alone.
func New(l *log.Log, n *peer.Net) *Peers {
	p := &Peers{log: l, net: n}
	if n != nil {
		p.client = n.Client()
	}
	return p
}

// Close closes the idle connections.
func (p *Peers) Close() {
	if p.client != nil {
		p.client.CloseIdleConnections()
	}
}

// Of returns the other nodes that have a placed group and respond, the most suitable first.
func (p *Peers) Of(g log.GroupID) []log.NodeID {
	placement := p.log.Placement()
	if p.client == nil || !placement.Placed().Has(g) {
		return nil
	}
	nodes, _ := placement.NodesWith(log.GroupSet(0).With(g)) // the caller reports that there is none
	return slices.DeleteFunc(nodes, func(node log.NodeID) bool {
		_, responds := placement.ReportOf(node, g)
		return node == p.log.Node() || !responds
	})
}

// Unavailable returns the error for a group that no node has answered for. cause may be nil.
func Unavailable(g log.GroupID, cause error) error {
	detail := ""
	if cause != nil {
		detail = " (" + cause.Error() + ")"
	}
	return problem.New(problem.Overloaded, "no node that responds serves Raft group %d%s", g, detail).
		WithHint(`a majority of its nodes must be up and reachable; "kalam cluster status" shows them`)
}

// outcome is the content of outcomeTrailer, as JSON in Base64.
type outcome struct {
	Sum     []byte       `json:"sum,omitempty"`
	Code    problem.Code `json:"code,omitempty"`
	Message string       `json:"message,omitempty"`
	Hint    string       `json:"hint,omitempty"`
}

// Handle answers the calls with a name. What answer writes is sent at once. Its error reaches the caller
// as a *problem.Error.
func Handle[Q any](p *Peers, name string, answer func(ctx context.Context, g log.GroupID, request Q, w io.Writer) error) {
	if p.net == nil {
		return
	}
	p.net.Route(pathPrefix+name, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		var q Q
		g, caller, err := p.admit(w, r, &q)
		w.Header().Set("Trailer", outcomeTrailer)
		out := &sender{w: w, sum: sha256.New()}
		if err == nil {
			ctx, cancel := p.watch(r.Context(), caller, g)
			defer cancel()
			defer context.AfterFunc(ctx, func() { _ = http.NewResponseController(w).SetWriteDeadline(time.Unix(1, 0)) })()
			err = answer(ctx, g, q, out)
		}
		o := outcome{Sum: out.sum.Sum(nil)}
		if err != nil {
			refused := cmp.Or(problem.As(err), problem.New(problem.Internal, "%v", err))
			o = outcome{Code: refused.Code, Message: refused.Message, Hint: refused.Hint}
		}
		_, _ = out.Write(nil) // sends the header
		encoded, _ := json.Marshal(o)
		w.Header().Set(outcomeTrailer, base64.StdEncoding.EncodeToString(encoded))
	}))
}

// admit checks and decodes a request.
func (p *Peers) admit(w http.ResponseWriter, r *http.Request, request any) (log.GroupID, log.NodeID, error) {
	if r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "" {
		return 0, 0, problem.New(problem.Forbidden, "nodes call this, not web pages")
	}
	if err := identity.Require(r.Context(), identity.Peer); err != nil {
		return 0, 0, err
	}
	query := r.URL.Query()
	g, _ := strconv.ParseUint(query.Get("group"), 10, 8) // 0 is refused below
	caller, _ := strconv.ParseUint(query.Get("node"), 10, 32)
	if a, ok := p.log.Placement().Assignment(log.GroupID(g)); !ok || a.Cluster != query.Get("cluster") || int(g) > p.log.Groups() {
		return 0, 0, problem.New(problem.Overloaded, "node %d does not have Raft group %d", p.log.Node(), g)
	}
	body, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxRequest)) // the server notices a lost caller only after the end
	return log.GroupID(g), log.NodeID(caller), cmp.Or(err, json.Unmarshal(body, request))
}

// watch returns a context that also ends when a node has stopped responding.
func (p *Peers) watch(ctx context.Context, node log.NodeID, g log.GroupID) (context.Context, func()) {
	ctx, cancel := context.WithCancelCause(ctx)
	go func() {
		for silent := 0; clock.Sleep(ctx, lookEvery); {
			silent++
			if _, responds := p.log.Placement().ReportOf(node, g); responds {
				silent = 0
			}
			if silent == silentLooks {
				cancel(fmt.Errorf("node %d does not respond", node))
			}
		}
	}()
	return ctx, func() { cancel(nil) }
}

// sender writes a reply without delay.
type sender struct {
	w   http.ResponseWriter
	sum hash.Hash
}

func (s *sender) Write(b []byte) (int, error) {
	n, err := s.w.Write(b)
	s.sum.Write(b[:n])
	return n, cmp.Or(err, http.NewResponseController(s.w).Flush())
}

// Open begins a call of a holder of g. Reading the reply returns io.EOF only if it is complete. Closing it
// cancels the handler.
func (p *Peers) Open(ctx context.Context, node log.NodeID, g log.GroupID, name string, request any) (io.ReadCloser, error) {
	a, _ := p.log.Placement().Assignment(g)
	i := slices.IndexFunc(a.Replicas, func(r log.Assigned) bool { return r.Node() == node })
	if i < 0 || p.client == nil {
		return nil, fmt.Errorf("node %d does not have Raft group %d", node, g)
	}
	body, err := json.Marshal(request)
	if err != nil {
		return nil, err
	}
	ctx, cancel := p.watch(ctx, node, g)
	address := fmt.Sprintf("http://%s%s%s?group=%d&node=%d&cluster=%s", a.Replicas[i].Target, pathPrefix, name, g, p.log.Node(), a.Cluster)
	q, err := http.NewRequestWithContext(ctx, http.MethodPost, address, bytes.NewReader(body))
	if err != nil {
		cancel()
		return nil, err
	}
	reply, err := p.client.Do(q) //nolint:bodyclose // the receiver closes it
	if err != nil {
		cancel()
		return nil, fmt.Errorf("ask node %d: %w", node, cmp.Or(errors.Unwrap(err), err)) // without the URL
	}
	r := &receiver{reply: reply, node: node, sum: sha256.New(), cancel: cancel}
	if reply.StatusCode != http.StatusOK {
		return nil, errors.Join(fmt.Errorf("node %d answers %s", node, reply.Status), r.Close())
	}
	return r, nil
}

// Copy writes the whole reply of a call to w.
func (p *Peers) Copy(ctx context.Context, w io.Writer, node log.NodeID, g log.GroupID, name string, request any) error {
	reply, err := p.Open(ctx, node, g, name, request)
	if err != nil {
		return err
	}
	defer reply.Close()
	_, err = io.Copy(w, reply)
	return err
}

// receiver reads a reply, and checks its outcome.
type receiver struct {
	reply  *http.Response
	node   log.NodeID
	sum    hash.Hash
	cancel func()
}

func (r *receiver) Read(b []byte) (int, error) {
	n, err := r.reply.Body.Read(b)
	r.sum.Write(b[:n])
	if err == nil {
		return n, nil
	}
	if !errors.Is(err, io.EOF) {
		return n, fmt.Errorf("read from node %d: %w", r.node, err)
	}
	var o outcome
	encoded, _ := base64.StdEncoding.DecodeString(r.reply.Trailer.Get(outcomeTrailer))
	_ = json.Unmarshal(encoded, &o) // the checksum is missing then
	switch {
	case o.Code != "":
		return n, problem.New(o.Code, "%s", o.Message).WithHint("%s", o.Hint)
	case !bytes.Equal(o.Sum, r.sum.Sum(nil)):
		return n, fmt.Errorf("the reply of node %d has a wrong checksum", r.node)
	}
	return n, io.EOF
}

func (r *receiver) Close() error {
	defer r.cancel()
	return r.reply.Body.Close()
}
