package coordinator

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/kafka/errcode"
	"kalamlog.dev/kalam/api/kafka/node"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/expr"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/rejection"
	"kalamlog.dev/kalam/materializer/row"
)

// coordinatorTerm is the term in which this node coordinates the consumer groups. The term starts
// with a row in system.cluster that names the node and the term, and every offset commit is
// conditional on that row. A deposed coordinator that has not noticed yet therefore cannot
// overwrite what its successor has stored.
type coordinatorTerm struct {
	mu     sync.Mutex // held while the row is written
	number uint64     // 0 if this node is not the coordinator
}

const (
	propertyCoordinator = "kafka_coordinator"
	claimTimeout        = 5 * time.Second
)

// Coordinate makes this node the coordinator of the current term, if clients are sent to it.
// Otherwise, or if it cannot take over yet, it returns the error code for the client.
func (c *Coordinator) Coordinate(ctx context.Context) errcode.Code {
	c.term.mu.Lock()
	defer c.term.mu.Unlock()
	term, coordinates := c.o.Node.Term()
	if !coordinates {
		c.resignLocked()
		return errcode.NotCoordinator
	}
	if c.term.number == term {
		return errcode.None
	}
	c.resignLocked()
	if err := c.takeOver(ctx, term); err != nil {
		c.o.Logger.Warn("kafka: this node leads and cannot coordinate groups yet", "error", err)
		return errcode.CoordinatorLoadInProgress
	}
	c.term.number = term
	return errcode.None
}

// takeOver starts to coordinate in term, with the members that the previous coordinator stored.
// After a restore, the members refer to offsets that no longer exist, so they must rejoin.
func (c *Coordinator) takeOver(ctx context.Context, term uint64) error {
	before, err := c.tables.lastCoordinatorTerm()
	if err != nil {
		return err
	}
	sameEra := before > 0 && node.Era(before) == node.Era(term)
	var removals []mutation.Mutation
	if !sameEra {
		if removals, err = c.tables.memberRemovals(); err != nil {
			return err
		}
	}
	if err := c.claim(ctx, term, removals); err != nil {
		return err
	}
	if err := c.loadEpochFloor(); err != nil {
		return err
	}
	classic, consumer, err := c.tables.restoreMembers()
	if err != nil {
		return err
	}
	c.stored.replace(classic)
	maps.DeleteFunc(classic, func(_ string, g *storedGroup) bool { return len(g.Members) == 0 }) // see offsetexpiry.go
	c.groups.takeOver(classic, consumer)
	return nil
}

// currentTerm returns the term in which this node is the coordinator, or 0.
func (c *Coordinator) currentTerm() uint64 {
	c.term.mu.Lock()
	defer c.term.mu.Unlock()
	return c.term.number
}

// resignLocked ends the term and discards the members of all groups. The caller must hold term.mu.
func (c *Coordinator) resignLocked() {
	if c.term.number != 0 {
		c.term.number = 0
		c.groups.reset()
	}
}

// resign ends the term after the fence has rejected a write.
func (c *Coordinator) resign() {
	c.term.mu.Lock()
	defer c.term.mu.Unlock()
	c.resignLocked()
}

const coordinatorFormat = "node %d, term %d"

func coordinatorName(node int32, term uint64) string {
	return fmt.Sprintf(coordinatorFormat, node, term)
}

// lastCoordinatorTerm returns the term of the last coordinator that is known on this node, or 0 if
// there has been none.
func (s *systemTables) lastCoordinatorTerm() (term uint64, err error) {
	var node int32
	err = s.scanProperty(propertyCoordinator, coordinatorFormat, &node, &term)
	return term, err
}

// scanProperty parses a value of system.cluster. It leaves the targets unchanged if there is no
// such value.
func (s *systemTables) scanProperty(name, format string, targets ...any) error {
	key, err := row.EncodeKey(nil, []datum.Value{datum.TextOf(name)})
	if err != nil {
		return fmt.Errorf("encode key %s: %w", name, err)
	}
	row, _, err := s.state.Row(s.state.Catalog().TableByID(catalog.SystemCluster), 0, key)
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
func (s *systemTables) setProperty(name, value string) (mutation.Mutation, error) {
	t := s.state.Catalog().TableByID(catalog.SystemCluster)
	return t.RowMutation(mutation.Upsert, []datum.Value{datum.TextOf(name), datum.TextOf(value)})
}

// claim records that this node is the coordinator of term, together with other mutations. On
// return, all earlier writes are readable on this node.
func (c *Coordinator) claim(ctx context.Context, term uint64, others []mutation.Mutation) error {
	m, err := c.tables.setProperty(propertyCoordinator, coordinatorName(c.o.Node.ID(), term))
	if err != nil {
		return err
	}
	ctx, cancel := context.WithTimeout(ctx, claimTimeout)
	defer cancel()
	// This is one row per term, and groups must be able to consume while the disk is full.
	return c.write(ctx, append(others, m), log.ProposeOptions{FreesSpace: true})
}

// fence returns the condition under which this node may store offsets.
func (c *Coordinator) fence() ([]mutation.Mutation, error) { return c.fenceOf(c.currentTerm()) }

// fenceOf returns the condition that this node is still the coordinator of term.
func (c *Coordinator) fenceOf(term uint64) ([]mutation.Mutation, error) {
	t := c.o.Materializer.Catalog().TableByID(catalog.SystemCluster)
	m, err := t.KeyMutation(mutation.Check, []datum.Value{datum.TextOf(propertyCoordinator)})
	if err != nil {
		return nil, err
	}
	m.Partition = log.Partition{Table: catalog.SystemCluster}
	m.Where = expr.Binary{
		Op: "=", L: expr.Column{Name: "value"}, R: expr.Literal{Value: datum.TextOf(coordinatorName(c.o.Node.ID(), term))},
	}
	return []mutation.Mutation{m}, nil
}

// deposed reports whether err shows that another node is the coordinator: the fence, which is the
// first mutation of each batch, was rejected.
func deposed(err error) bool {
	var r *rejection.Refusal
	return conflicting(err) && errors.As(err, &r) && r.Mutation == 0
}

// conflicting reports whether a condition of a batch did not hold.
func conflicting(err error) bool {
	return problem.Is(err, problem.VersionConflict) || problem.Is(err, problem.KeyNotFound)
}
