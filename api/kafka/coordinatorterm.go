package kafka

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/internal/expr"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// coordinatorTerm is the term in which this node coordinates the consumer groups. It begins with an
// entry in system.cluster that names node and term; each commit of offsets is conditional on it. So
// a coordinator that was deposed and does not know it yet cannot overwrite what its successor has
// stored.
type coordinatorTerm struct {
	mu   sync.Mutex // held while the entry is written
	term uint64     // 0: this node does not coordinate
}

const (
	propertyCoordinator = "kafka_coordinator"
	claimTimeout        = 5 * time.Second
	catchUpTimeout      = 5 * time.Second
)

// coordinate makes sure that this node coordinates, or says where the client stands.
func (s *Server) coordinate(ctx context.Context) errcode.Code {
	s.coordinating.mu.Lock()
	defer s.coordinating.mu.Unlock()
	node, term := s.o.Cluster.Leader()
	if node != s.o.NodeID && s.leader(s.withOthers(Broker{Node: s.o.NodeID})) != s.o.NodeID {
		s.resignLocked()
		return errcode.NotCoordinator
	}
	if s.coordinating.term == term {
		return errcode.None
	}
	s.resignLocked()
	if err := s.takeOver(ctx, term); err != nil {
		s.o.Logger.Warn("kafka: this node leads and cannot coordinate groups yet", "error", err)
		return errcode.CoordinatorLoadInProgress
	}
	s.coordinating.term = term
	return errcode.None
}

// takeOver begins to coordinate in term, and goes on with the members that the coordinator before
// has left. After a restore members speak of offsets that are no more: they have to join again.
func (s *Server) takeOver(ctx context.Context, term uint64) error {
	before, err := s.lastCoordinatorTerm()
	if err != nil {
		return err
	}
	tookOver := before > 0 && before>>eraBits == term>>eraBits
	var strangers []materializer.Mutation
	if !tookOver {
		if strangers, err = s.memberRemovals(); err != nil {
			return err
		}
	}
	if err := s.claim(ctx, term, strangers); err != nil {
		return err
	}
	if err := s.loadEpochFloor(); err != nil {
		return err
	}
	classic, newer, err := s.restoreMembers()
	if err != nil {
		return err
	}
	s.stored.replace(classic)
	maps.DeleteFunc(classic, func(_ string, g *storedGroup) bool { return len(g.Members) == 0 }) // see offsetexpiry.go
	s.groups.takeOver(classic, newer)
	return nil
}

// currentTerm is the term in which this node coordinates, 0 if it does not.
func (s *Server) currentTerm() uint64 {
	s.coordinating.mu.Lock()
	defer s.coordinating.mu.Unlock()
	return s.coordinating.term
}

// resignLocked forgets the members of all groups; coordinating.mu is held.
func (s *Server) resignLocked() {
	if s.coordinating.term != 0 {
		s.coordinating.term = 0
		s.groups.reset()
	}
}

// resign ends the term after a commit that it was not allowed to make.
func (s *Server) resign() {
	s.coordinating.mu.Lock()
	defer s.coordinating.mu.Unlock()
	s.resignLocked()
}

const coordinatorFormat = "node %d, term %d"

func coordinatorName(node int32, term uint64) string {
	return fmt.Sprintf(coordinatorFormat, node, term)
}

// lastCoordinatorTerm returns the term in which groups were coordinated last, as far as it is known
// here; 0 if they never were.
func (s *Server) lastCoordinatorTerm() (term uint64, err error) {
	var node int32
	err = s.scanProperty(propertyCoordinator, coordinatorFormat, &node, &term)
	return term, err
}

// scanProperty parses a value of system.cluster. It leaves the targets alone if there is none.
func (s *Server) scanProperty(name, format string, targets ...any) error {
	key, err := materializer.EncodeKey(nil, []expr.Value{expr.TextOf(name)})
	if err != nil {
		return fmt.Errorf("encode key %s: %w", name, err)
	}
	row, _, err := s.o.Materializer.Row(s.o.Materializer.Catalog().TableByID(materializer.SystemCluster), 0, key)
	if problem.Is(err, problem.KeyNotFound) {
		return nil
	}
	if err == nil {
		_, err = fmt.Sscanf(row.Row.Column(1).Str(), format, targets...)
	}
	if err != nil {
		return fmt.Errorf("read %s of system.cluster: %w", name, err)
	}
	return nil
}

// setProperty returns the mutation that stores a value in system.cluster.
func (s *Server) setProperty(name, value string) (materializer.Mutation, error) {
	t := s.o.Materializer.Catalog().TableByID(materializer.SystemCluster)
	return t.RowMutation(materializer.Upsert, []expr.Value{expr.TextOf(name), expr.TextOf(value)})
}

// claim writes that this node coordinates in term, and makes other changes. On return everything
// stored before is readable here.
func (s *Server) claim(ctx context.Context, term uint64, others []materializer.Mutation) error {
	m, err := s.setProperty(propertyCoordinator, coordinatorName(s.o.NodeID, term))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	// one row a term: groups go on reading while the disk is full
	return s.write(ctx, append(others, m), log.ProposeOptions{FreesSpace: true})
}

// fence is the condition on which this node may store offsets.
func (s *Server) fence() ([]materializer.Mutation, error) { return s.fenceOf(s.currentTerm()) }

// fenceOf is the condition that this node still coordinates in term.
func (s *Server) fenceOf(term uint64) ([]materializer.Mutation, error) {
	t := s.o.Materializer.Catalog().TableByID(materializer.SystemCluster)
	m, err := t.KeyMutation(materializer.Check, []expr.Value{expr.TextOf(propertyCoordinator)})
	if err != nil {
		return nil, err
	}
	m.Partition = log.Partition{Table: materializer.SystemCluster}
	m.Where = expr.Binary{
		Op: "=", L: expr.Column{Name: "value"}, R: expr.Literal{Value: expr.TextOf(coordinatorName(s.o.NodeID, term))},
	}
	return []materializer.Mutation{m}, nil
}

// deposed reports whether err says that another node coordinates: the fence, which comes first in
// each batch, was refused.
func deposed(err error) bool {
	var r *materializer.Refusal
	return conflicting(err) && errors.As(err, &r) && r.Mutation == 0
}

// conflicting reports whether a condition of a batch did not hold.
func conflicting(err error) bool {
	return problem.Is(err, problem.VersionConflict) || problem.Is(err, problem.KeyNotFound)
}
