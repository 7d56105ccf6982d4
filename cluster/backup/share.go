package backup

import (
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"time"

	"github.com/google/uuid"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cluster/holders"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/storage"
)

// The calls of a node that takes a backup of groups that it lacks.
const (
	callShare = "backup-share" // takes a shareRequest, and returns a share; the session lasts until the call ends
	callPart  = "backup-part"  // takes a partRequest
)

const (
	// shareWait is how long a backup looks for a node that serves a group. It allows for an election.
	shareWait  = 10 * time.Second
	sharePause = 250 * time.Millisecond
	// reachTimeout bounds a holder's wait for a position.
	reachTimeout = 10 * time.Second
)

// share describes the groups that one view contributes to a backup.
type share struct {
	Groups   log.GroupSet `json:"groups"`
	Position string       `json:"position"` // of Groups
	Needs    string       `json:"needs"`    // the position that their fences require
	// Definitions increases with each change of a table's definition in the view's first group.
	Definitions log.Offset  `json:"definitions"`
	About       wire.Backup `json:"about"` // of the session; empty for a probe

	node log.NodeID
	call io.Closer // keeps a session on another node; nil for a probe
}

type shareRequest struct {
	After string `json:"after"`           // a position that the holder must have applied
	Probe bool   `json:"probe,omitempty"` // only the position is wanted
	Stale bool   `json:"stale,omitempty"` // the holder need not catch up
}

type partRequest struct {
	ID   string `json:"id"`
	Name string `json:"name"`
}

// shareOf describes some groups that v serves.
func shareOf(v *materializer.View, groups log.GroupSet) (*share, error) {
	s := &share{Groups: groups, Position: groups.Of(v.Position()).String()}
	var needs log.Position
	for g := range groups.All() {
		for r, err := range v.Scan(v.Catalog().TableByID(catalog.SystemCluster), log.PartitionID(g-1), storage.Range{}) {
			if err != nil {
				return nil, fmt.Errorf("read fences: %w", err)
			}
			if f, ok := catalog.FenceOf(r.Row); ok {
				needs = needs.Max(log.PositionOf(f.Needs))
			}
		}
	}
	s.Needs = needs.String()
	for _, t := range []log.TableID{catalog.SystemTables, catalog.SystemDroppedTables} {
		end, err := v.End(log.Partition{Table: t})
		if err != nil {
			return nil, err
		}
		s.Definitions += end
	}
	return s, nil
}

func (s *share) close() {
	if s != nil && s.call != nil {
		_ = s.call.Close() // it was only read
	}
}

// askForShare returns a share of a group from another node. It returns nil if this node serves the group.
func (b *Server) askForShare(ctx context.Context, g log.GroupID, q shareRequest) (*share, error) {
	var failure error
	for waited := time.Duration(0); waited < shareWait; waited += sharePause {
		if b.o.Log.Placement().Served().Has(g) {
			return nil, nil //nolint:nilnil // the next local view has it
		}
		for _, node := range b.peers.Of(g) {
			s, err := b.openShare(ctx, node, g, q)
			if err == nil {
				return s, nil
			}
			if failure = err; problem.Is(err, problem.Timeout) { // the group has no majority
				return nil, holders.Unavailable(g, err)
			}
		}
		if !clock.Sleep(ctx, sharePause) {
			return nil, context.Cause(ctx)
		}
	}
	return nil, holders.Unavailable(g, failure)
}

func (b *Server) openShare(ctx context.Context, node log.NodeID, g log.GroupID, q shareRequest) (*share, error) {
	lasting, cancel := context.WithCancel(context.WithoutCancel(ctx))
	defer context.AfterFunc(ctx, cancel)()
	reply, err := b.peers.Open(lasting, node, g, callShare, q)
	if err != nil {
		return nil, err
	}
	s := &share{node: node, call: reply}
	if err = json.NewDecoder(reply).Decode(s); err == nil && q.Probe {
		_, err = io.Copy(io.Discard, reply) // keeps the connection
	}
	if err != nil || q.Probe {
		s.close()
		s.call = nil
	}
	return s, err
}

// serveShare answers callShare.
func (b *Server) serveShare(ctx context.Context, g log.GroupID, q shareRequest, w io.Writer) error {
	group := log.GroupSet(0).With(g)
	if err := b.reach(ctx, group, q); err != nil {
		return err
	}
	s, own, err := b.pinShare(ctx, group, q.Probe, false)
	if err != nil {
		return err
	}
	if own.Groups != group {
		return errors.Join(log.Elsewhere(group), s.end())
	}
	if q.Probe {
		return json.NewEncoder(w).Encode(own)
	}
	s.users, s.shared = 1, true
	if err := b.keep(s); err != nil {
		return errors.Join(err, s.end())
	}
	defer func() { _ = b.End(s.about.ID) }() // it may have ended already
	if err := json.NewEncoder(w).Encode(own); err != nil {
		return err
	}
	select {
	case <-ctx.Done():
	case <-s.ended:
	}
	return nil
}

// reach returns when this node has applied q.After, and all that was acknowledged in a group.
func (b *Server) reach(ctx context.Context, group log.GroupSet, q shareRequest) error {
	if b.life.Err() != nil {
		return errClosed()
	}
	at, err := log.ParsePosition(q.After)
	if err = errors.Join(err, b.o.Log.Placement().Require(group)); err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, reachTimeout)
	defer cancel()
	if !q.Stale {
		if _, err := b.o.Log.BarrierOf(ctx, group|log.CatalogGroup); err != nil {
			return err
		}
	}
	return b.o.Log.Wait(ctx, at)
}

// pinShare takes a view of those of the groups that this node serves. A probe has no session.
func (b *Server) pinShare(ctx context.Context, groups log.GroupSet, probe, allowStale bool) (*session, *share, error) {
	if !probe {
		s, err := newSession(ctx, &b.o, uuid.NewString(), groups, allowStale)
		if err != nil {
			return nil, nil, err
		}
		own, err := shareOf(s.view, s.groups)
		if err != nil {
			return nil, nil, errors.Join(err, s.end())
		}
		own.About = s.about
		return s, own, nil
	}
	v, _, err := consistentView(ctx, b.o.State, false)
	if err != nil {
		return nil, nil, err
	}
	defer v.Close()
	own, err := shareOf(v, groups&v.Served())
	if err != nil {
		return nil, nil, err
	}
	own.About.Groups = v.Catalog().Groups()
	return nil, own, b.o.Log.Wait(ctx, v.Position())
}

// servePart answers callPart.
func (b *Server) servePart(ctx context.Context, _ log.GroupID, q partRequest, w io.Writer) error {
	p, err := b.Part(ctx, q.ID, q.Name)
	if err != nil {
		return err
	}
	defer p.Close()
	_, err = p.Send(ctx, w)
	return err
}

// sendShared copies a part from the node that has it. If that node has lost its session or cannot be reached,
// the error is errRegrouped.
func (b *Server) sendShared(ctx context.Context, w io.Writer, from *share, name string) error {
	out := &notingWriter{w: w}
	g := slices.Collect(from.Groups.All())[0]
	err := b.peers.Copy(ctx, out, from.node, g, callPart, partRequest{ID: from.About.ID, Name: name})
	lost := problem.As(err) == nil || problem.Is(err, problem.NotFound) || problem.Is(err, problem.ShuttingDown) || problem.Is(err, problem.Overloaded)
	if err == nil || out.failed || ctx.Err() != nil || !lost {
		return err
	}
	return fmt.Errorf("%w: group %d on node %d: %s", errRegrouped, g, from.node, err.Error())
}

// notingWriter tells the failures of a destination from those of the source.
type notingWriter struct {
	w      io.Writer
	failed bool
}

func (n *notingWriter) Write(p []byte) (int, error) {
	written, err := n.w.Write(p)
	n.failed = n.failed || err != nil
	return written, err
}

// errRegrouped ends a backup, and makes the client begin another. The client recognizes its text.
var errRegrouped = errors.New("a Raft group is no longer available where the backup began")

// replicasOf returns this node's replicas of the placed groups.
func replicasOf(l *log.Log) map[log.GroupID]log.ReplicaID {
	all := map[log.GroupID]log.ReplicaID{}
	for g := range l.Placement().Placed().All() {
		r, _ := l.Placement().ReportOf(l.Node(), g)
		all[g] = r.Replica
	}
	return all
}

// checkReplicas returns errRegrouped if this node may have removed one of the replicas that s reads, which
// would then look empty. An assignment loses a replica before the node removes it.
func (s *session) checkReplicas() error {
	l := s.options.Log
	for g := range (s.groups & l.Placement().Placed()).All() {
		a, known := l.Placement().Assignment(g)
		id, wasPlaced := s.replicas[g]
		if known && !slices.ContainsFunc(a.Replicas, func(r log.Assigned) bool {
			return r.Node() == l.Node() && (r.ID == id || !wasPlaced && r.ID == r.Owner)
		}) {
			return fmt.Errorf("%w: group %d has left node %d", errRegrouped, g, l.Node())
		}
	}
	return nil
}
