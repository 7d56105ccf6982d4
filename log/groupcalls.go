package log

import (
	"bytes"
	"cmp"
	"context"
	"encoding/binary"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
)

// GroupHandler answers a call on a node that serves the group.
type GroupHandler = func(ctx context.Context, id GroupID, request []byte) ([]byte, error)

// groupCalls lets a node use the groups that it does not serve.
type groupCalls struct {
	client   *http.Client // nil without a network
	handlers sync.Map     // GroupHandler by name
}

const (
	pathGroupCall = "/peer/v1/group"
	maxGroupCall  = 64 << 20 // bytes of a request or a reply

	// groupCallWait is how long a call looks for a node that serves its group. It allows for an election.
	groupCallWait = 5 * time.Second
	// groupCallPatience is how long a call waits for a node that does not respond to the others.
	groupCallPatience = 2 * time.Second
)

// The calls of this package. Only callPropose must not be repeated.
const (
	callPropose = "propose"
	callEnd     = "end"
)

var errNotServed = errors.New("the node does not serve the group")

// routeCalls begins to answer the calls of other nodes.
func (p *Placement) routeCalls(n Network) {
	p.calls.client = n.Client()
	p.Handle(callPropose, p.serveProposal)
	p.Handle(callEnd, func(ctx context.Context, id GroupID, _ []byte) ([]byte, error) {
		at, err := p.log.groups()[id-1].latest(ctx)
		return binary.AppendUvarint(nil, uint64(at.Part(id).Index)), err
	})
	p.log.route(n, pathGroupCall, p.serveCall)
}

// Handle sets the handler of the calls with a name. It must be safe to repeat them.
func (p *Placement) Handle(name string, h GroupHandler) { p.calls.handlers.Store(name, h) }

// Call runs a handler on a node that serves a group: this one if possible, and otherwise preferably the
// leader. If no such node responds for some seconds, the error is problem.Overloaded.
func (p *Placement) Call(ctx context.Context, id GroupID, name string, request []byte) ([]byte, error) {
	group := GroupSet(0).With(id)
	var failure error
	for waited := time.Duration(0); waited < groupCallWait; waited += p.log.options.RTT {
		reply, err := p.callHere(ctx, id, name, request)
		if !errors.Is(err, errNotServed) {
			return reply, err
		}
		nodes, _ := p.NodesWith(group) // a replica may be about to become active
		for _, node := range nodes {
			if node == p.log.Node() || p.calls.client == nil {
				continue
			}
			reply, failure = p.callNode(ctx, node, id, name, request)
			switch {
			case failure == nil || problem.As(failure) != nil:
				return reply, failure
			case name == callPropose && !errors.Is(failure, errNotServed) && !isDialError(failure):
				return nil, errUnknown(failure)
			}
		}
		if !clock.Sleep(ctx, p.log.options.RTT) {
			break
		}
	}
	return nil, Unavailable(group, cmp.Or(context.Cause(ctx), failure))
}

func isDialError(err error) bool {
	e, ok := errors.AsType[*net.OpError](err)
	return ok && e.Op == "dial"
}

// callHere fails with errNotServed if another node should answer.
func (p *Placement) callHere(ctx context.Context, id GroupID, name string, request []byte) ([]byte, error) {
	stored, _ := p.calls.handlers.Load(name)
	h, ok := stored.(GroupHandler)
	if !ok || !p.Served().Has(id) {
		return nil, errNotServed
	}
	reply, err := h(ctx, id, request)
	if missing, _ := GroupsElsewhere(err); missing.Has(id) || problem.Is(err, problem.ShuttingDown) && ctx.Value(servingKey{}) != nil {
		return nil, errNotServed
	}
	return reply, err
}

// servingKey marks the context of a call from another node.
type servingKey struct{}

// callError is the body of a reply with the status 409.
type callError struct {
	Code          problem.Code
	Message, Hint string
}

func (p *Placement) callNode(ctx context.Context, node NodeID, id GroupID, name string, request []byte) ([]byte, error) {
	a, _ := p.Assignment(id)
	r := a.On(node)
	if r == nil {
		return nil, errNotServed
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	go func() {
		for clock.Sleep(ctx, groupCallPatience) {
			if _, responds := p.ReportOf(node, id); !responds {
				cancel()
			}
		}
	}()
	query := url.Values{"group": {fmt.Sprint(id)}, "name": {name}, "cluster": {a.Cluster}}
	q, err := http.NewRequestWithContext(ctx, http.MethodPost, "http://"+r.Target+pathGroupCall+"?"+query.Encode(), bytes.NewReader(request))
	if err != nil {
		return nil, err
	}
	reply, err := p.calls.client.Do(q)
	if err != nil {
		return nil, err
	}
	defer reply.Body.Close()
	body, err := io.ReadAll(io.LimitReader(reply.Body, maxGroupCall+1))
	var refused callError
	switch {
	case len(body) > maxGroupCall:
		return nil, problem.New(problem.BodyTooLarge, "the answer of node %d about Raft group %d exceeds %d MiB", node, id, maxGroupCall>>20).
			WithHint("send the request to a node that has the group")
	case err != nil || reply.StatusCode == http.StatusOK:
		return body, err
	case reply.StatusCode == http.StatusConflict && json.Unmarshal(body, &refused) == nil:
		return nil, problem.New(refused.Code, "%s", refused.Message).WithHint("%s", refused.Hint)
	case reply.StatusCode == http.StatusInternalServerError:
		return nil, fmt.Errorf("node %d: %s", node, bytes.TrimSpace(body))
	}
	return nil, errNotServed
}

func (p *Placement) serveCall(g *group, w http.ResponseWriter, r *http.Request) {
	request, err := io.ReadAll(http.MaxBytesReader(w, r.Body, maxGroupCall))
	var reply []byte
	if a, ok := p.Assignment(g.id); !ok || a.Cluster != r.URL.Query().Get("cluster") {
		err = errNotServed
	}
	if err == nil {
		reply, err = p.callHere(context.WithValue(r.Context(), servingKey{}, true), g.id, r.URL.Query().Get("name"), request)
	}
	refused := problem.As(err)
	switch {
	case err == nil:
		_, _ = w.Write(reply) // the caller notices a lost connection
	case errors.Is(err, errNotServed):
		http.Error(w, err.Error(), http.StatusMisdirectedRequest)
	case refused != nil:
		w.WriteHeader(http.StatusConflict)
		_ = json.NewEncoder(w).Encode(callError{refused.Code, refused.Message, refused.Hint})
	default:
		http.Error(w, err.Error(), http.StatusInternalServerError)
	}
}

// proposeElsewhere is Log.ProposeTo for a group that this node does not serve. The first byte of the
// request is ProposeOptions.FreesSpace, and the reply is the index followed by the result.
func (p *Placement) proposeElsewhere(ctx context.Context, id GroupID, batch []byte, o ProposeOptions) (Receipt, error) {
	request := append([]byte{0}, batch...)
	if o.FreesSpace {
		request[0] = 1
	}
	reply, err := p.Call(ctx, id, callPropose, request)
	if problem.Is(err, problem.Timeout) {
		return Receipt{}, errUnknown(err)
	}
	index, n := binary.Uvarint(reply)
	if err != nil || n <= 0 {
		return Receipt{}, cmp.Or(err, errUnknown(io.ErrUnexpectedEOF))
	}
	return Receipt{Position: PositionOf(Part{Group: id, Index: Index(index)}), Result: reply[n:]}, nil
}

func (p *Placement) serveProposal(ctx context.Context, id GroupID, request []byte) ([]byte, error) {
	if len(request) == 0 {
		return nil, io.ErrUnexpectedEOF
	}
	r, err := proposeHere(ctx, p.log.groups()[id-1], request[1:], ProposeOptions{FreesSpace: request[0] == 1})
	return append(binary.AppendUvarint(nil, uint64(r.Position.Part(id).Index)), r.Result...), err
}

// Ends returns a position that covers everything acknowledged in some groups before the call. Unlike
// Log.BarrierOf, it includes the groups that this node does not serve.
func (p *Placement) Ends(ctx context.Context, s GroupSet) (Position, error) {
	here, err := p.log.BarrierOf(ctx, s)
	if err != nil {
		return Position{}, err
	}
	groups := p.log.groups().in(s & p.Placed())
	parts := make([]Part, len(groups))
	asking, ctx := errgroup.WithContext(ctx)
	for i, g := range groups {
		if here.Part(g.id).Index > 0 {
			continue
		}
		asking.Go(func() error {
			reply, err := p.Call(ctx, g.id, callEnd, nil)
			index, _ := binary.Uvarint(reply)
			parts[i] = Part{Group: g.id, Index: Index(index)}
			return err
		})
	}
	err = asking.Wait()
	return here.Max(PositionOf(parts...)), err
}
