package cluster

import (
	"context"
	"encoding/json"
	"net/http"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log/datadir"
)

// handler answers the other nodes. A new call begins here.
func (c *Cluster) handler() http.Handler {
	mux := http.NewServeMux()
	c.o.Contacts.route(mux, c.state)
	handleCall(mux, pathPlace, c.place)
	handleCall(mux, pathTake, c.taken)
	handleCall(mux, pathAdd, c.admit)
	handleCall(mux, pathFeatures, c.raiser().serveFeatures)
	handleCall(mux, pathFlush, c.serveFlush)
	handleCall(mux, pathErase, c.serveErase)
	handleCall(mux, pathLocks, lockPeers{c}.serve)
	handleCall(mux, pathSequences, sequencePeers{c}.serve)
	handleCall(mux, pathKill, c.serveKill)
	handleCall(mux, pathSpread, c.files.take)
	handleCall(mux, pathRemove, c.serveRemove)
	handleCall(mux, pathLead, c.serveLead)
	handleCall(mux, pathResign, c.serveResign)
	handleCall(mux, pathMissing, c.files.serveMissing)
	handleCall(mux, pathCheck, c.checker().serveCheck)
	handleCall(mux, pathDiverged, c.serveDiverged)
	handleCall(mux, pathRenew, c.serveRenew)
	mux.HandleFunc("GET "+pathFiles+"{path...}", c.files.serve)
	return peersOnly(c.ownClusterOnly(mux))
}

// ownClusterOnly refuses the calls of another cluster's nodes, such as the former members of a
// recovered cluster.
func (c *Cluster) ownClusterOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if other := r.Header.Get(clusterHeader); other != "" && other != c.ID() {
			http.Error(w, "this node belongs to cluster "+c.ID(), http.StatusMisdirectedRequest)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// peersOnly lets calls through whose caller has the access of a node. The package peer knows who
// calls. Without TLS that is whoever reaches the address, but not the web pages that a browser on
// this machine shows: browsers say that it is them.
func peersOnly(next http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		if r.Header.Get("Origin") != "" || r.Header.Get("Sec-Fetch-Site") != "" {
			answer(w, nil, problem.New(problem.Forbidden, "nodes call this, not web pages"))
			return
		}
		if err := identity.Require(r.Context(), identity.Peer); err != nil {
			answer(w, nil, err)
			return
		}
		next.ServeHTTP(w, r)
	})
}

// handleCall serves POST requests to path with f. Requests and replies are JSON.
func handleCall[Q, A any](mux *http.ServeMux, path string, f func(context.Context, Q) (A, error)) {
	mux.HandleFunc("POST "+path, func(w http.ResponseWriter, r *http.Request) {
		var q Q
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, maxMessage)).Decode(&q); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		a, err := f(r.Context(), q)
		answer(w, a, err)
	})
}

// answer sends v, or a problem as such, or 503 and an error of ours as text.
func answer(w http.ResponseWriter, v any, err error) {
	status := http.StatusOK
	if p := problem.As(err); p != nil {
		status = http.StatusConflict
		v = wire.Error{Code: string(p.Code), Message: p.Message, Hint: p.Hint}
	} else if err != nil {
		http.Error(w, err.Error(), http.StatusServiceUnavailable)
		return
	}
	w.Header().Set("Content-Type", "application/json")
	w.WriteHeader(status)
	_ = json.NewEncoder(w).Encode(v)
}

// state is what this node tells of itself.
func (c *Cluster) state() State {
	diverged := ""
	if c.o.Disputed != nil && c.o.Disputed() {
		diverged = `it has found that the data of the voters differ: run "kalam verify --url" with this node`
	} else if c.rebuilt {
		diverged = describeCopies(c.o.Dir)
	}
	return State{
		Node: c.o.Identity.Node, Replica: c.o.Identity.Replica, Cluster: c.ID(), Ready: true,
		Target: c.o.Identity.Target, Rack: c.o.Rack, Leaving: isClosed(c.o.Log.Leaving()), BackingUp: c.o.BackingUp != nil && c.o.BackingUp(),
		Position: c.o.Log.Position().String(), Version: c.o.Version,
		DiskFull: c.o.Log.DiskFull(), Short: c.o.Log.IsShort(), Learner: c.learning.Load(),
		Waiting: c.o.NotReady.String(), MaxFeatureVersion: uint32(c.o.Features.Range().Max),
		Diverged: diverged, Placed: c.o.Log.Placement().Reports(),
	}
}

// place answers a node that asks where it belongs.
func (c *Cluster) place(ctx context.Context, asker State) (Place, error) {
	members, err := c.o.Log.Members(ctx) // what it includes is applied here on return
	if err != nil {
		return Place{}, err
	}
	p := Place{Cluster: c.ID(), Groups: c.o.Identity.Groups, AddedGroups: len(c.o.State.Catalog().AddedGroups()), Addresses: c.o.Book.All()}
	p.FeatureVersion, p.Placed = c.o.Features.Active(), c.o.Log.Placement().Placed()
	m, ok := members.Of(asker.Node)
	if !ok {
		return p, nil
	}
	p.Known, p.Replica, p.Voter, p.Partly, p.Leaving = true, m.Replica, m.Voter, m.Partly, m.Leaving
	row, ok, err := c.node(asker.Node)
	p.Used = ok && row.Replica == m.Replica && row.State == running
	p.ReadReplica = ok && row.ReadReplica
	return p, err
}

// admit adds a node that asks for it.
func (c *Cluster) admit(ctx context.Context, n Newcomer) (Place, error) {
	if err := c.Add(ctx, wire.ClusterChange{Node: uint64(n.Node), Address: n.Address, ReadReplica: n.ReadReplica}); err != nil {
		return Place{}, err
	}
	c.o.Logger.Info("a node has added itself to the cluster", "node", n.Node, "address", n.Address)
	return c.place(ctx, State{Node: n.Node})
}

// taken records that a replica starts to run.
func (c *Cluster) taken(ctx context.Context, asker State) (Place, error) {
	p, err := c.place(ctx, asker)
	switch {
	case err != nil || p.Used && p.Replica == asker.Replica:
		return p, err
	case p.Replica != asker.Replica:
		return Place{}, problem.New(problem.NotFound, "replica %d of node %d is not a member", asker.Replica, asker.Node)
	}
	row, ok, err := c.node(asker.Node)
	if err != nil {
		return Place{}, err
	}
	if !ok {
		target := datadir.TargetOf(asker.Node)
		row = Node{ID: asker.Node, Target: target, Raft: c.o.Book.All()[target]}
	}
	row.Replica, row.State = asker.Replica, running
	p.Used = true
	return p, c.put(ctx, row, useReserve)
}

// leaderless explains why nothing can be changed now; nil stays nil.
func leaderless(err error) error {
	if err == nil || problem.As(err) != nil {
		return err
	}
	return problem.New(problem.Internal, "the members of the cluster cannot be changed").Because(err)
}
