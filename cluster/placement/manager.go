// Package placement decides which nodes have the replicas of each Raft group, and moves them. Its only
// durable state is the log.Assignment of each placed group, so any node can continue any move. See
// DESIGN.md.
package placement

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"reflect"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/mutation"
	"kalamlog.dev/kalam/materializer/storage"
)

// Log is the part of *log.Log that a Manager uses.
type Log interface {
	Placement() *log.Placement
	Members(ctx context.Context) (log.Members, error)
	BarrierOf(ctx context.Context, s log.GroupSet) (log.Position, error)
	LeaderOf(g log.GroupID) log.Leader
}

// State is the part of *materializer.Materializer that a Manager uses.
type State interface {
	Catalog() *catalog.Catalog
	View() (*materializer.View, error)
}

// Writer applies batches.
type Writer interface {
	Write(ctx context.Context, b *mutation.Batch) (materializer.WriteReceipt, error)
}

// Node is a member of the cluster.
type Node struct {
	Replica log.ReplicaID // in the first group
	Target  string
	Zone    string // "" if it is unknown

	ReadReplica bool
	Down        bool
	Full        bool
}

// Options configures a Manager. All fields but Needs are required.
type Options struct {
	Cluster  string        // its ID
	Self     log.ReplicaID // in the first group
	Replicas int           // cluster.replicas
	Log      Log
	State    State
	Writer   Writer
	Logger   *slog.Logger

	Nodes func() (map[log.NodeID]Node, error)
	// Require returns an error unless all nodes support placed groups.
	Require func(ctx context.Context) error
	// FetchFiles returns when this node has the present data files of the groups that it serves.
	FetchFiles func(ctx context.Context) error
	// CheckFiles fails if only some nodes that are leaving a group have one of its data files intact. The others
	// then fetch it.
	CheckFiles func(ctx context.Context, g log.GroupID, leaving []log.NodeID) error
	// Needs returns, for some groups, the others whose rows their views and policies read.
	Needs func() map[log.GroupID]log.GroupSet
}

// Manager is a node's part in the placement. It is safe for concurrent use.
type Manager struct{ o Options }

// New returns a Manager. Run makes it work.
func New(o Options) *Manager { return &Manager{o: o} }

// layout is the state of the cluster that a change reads and modifies.
type layout struct {
	cluster string
	groups  int
	nodes   map[log.NodeID]Node
	placed  map[log.GroupID]*log.Assignment

	members func() (log.Members, error) // asks the groups, and is called only to place one
	also    []mutation.Mutation         // is written with the changes
	shrunk  log.GroupSet                // the groups from which remove has taken an active replica
}

// current returns the layout that this node has applied, and the versions of its rows.
func (m *Manager) current(ctx context.Context, v *materializer.View) (*layout, map[log.GroupID]log.Offset, error) {
	nodes, err := m.o.Nodes()
	if err != nil {
		return nil, nil, err
	}
	l := &layout{cluster: m.o.Cluster, groups: v.Catalog().Groups(), nodes: nodes}
	l.members = func() (log.Members, error) { return m.o.Log.Members(ctx) }
	var versions map[log.GroupID]log.Offset
	l.placed, versions, err = readAssignments(v, l.cluster)
	return l, versions, err
}

// Assignments returns the assignments in v that are valid in a cluster.
func Assignments(v *materializer.View, cluster string) (map[log.GroupID]*log.Assignment, error) {
	placed, _, err := readAssignments(v, cluster)
	return placed, err
}

func readAssignments(v *materializer.View, cluster string) (map[log.GroupID]*log.Assignment, map[log.GroupID]log.Offset, error) {
	placed, versions := map[log.GroupID]*log.Assignment{}, map[log.GroupID]log.Offset{}
	for r, err := range v.Scan(v.Catalog().TableByID(catalog.SystemCluster), 0, storage.Range{}) {
		if err != nil {
			return nil, nil, fmt.Errorf("read system.cluster: %w", err)
		}
		g, ok := catalog.AssignedGroup(r.Row.Column(0).Str())
		if !ok {
			continue
		}
		a := new(log.Assignment)
		if err := json.Unmarshal([]byte(r.Row.Column(1).Str()), a); err != nil {
			return nil, nil, fmt.Errorf("read the assignment of group %d: %w", g, err)
		}
		if versions[g] = r.Version; a.Cluster == cluster {
			placed[g] = a
		}
	}
	return placed, versions, nil
}

// changeAttempts bounds the repetitions of a change that others overtake.
const changeAttempts = 20

// change calls modify, and writes the assignments that it has changed in one batch. It repeats both if the
// assignments or the nodes have changed meanwhile.
func (m *Manager) change(ctx context.Context, modify func(*layout) error) (err error) {
	for attempt := range changeAttempts {
		if _, err = m.o.Log.BarrierOf(ctx, log.CatalogGroup); err != nil {
			return err
		}
		var mutations []mutation.Mutation
		if mutations, err = m.plan(ctx, modify); err != nil || mutations == nil {
			return err
		}
		// The rows are small, and a move may be what frees a disk.
		_, err = m.o.Writer.Write(ctx, &mutation.Batch{Caller: identity.Root.Name, Mutations: mutations, Propose: log.ProposeOptions{FreesSpace: true}})
		if !isConflict(err) {
			return err
		}
		clock.Sleep(ctx, time.Duration(attempt)*10*time.Millisecond)
	}
	return problem.New(problem.VersionConflict, "the cluster was changed at the same time").
		WithHint("look at the cluster's status and repeat the command").Because(err)
}

func isConflict(err error) bool {
	return problem.Is(err, problem.VersionConflict) || problem.Is(err, problem.DuplicateKey) || problem.Is(err, problem.Serialization)
}

// plan returns the mutations of one attempt of change, or nil if there is nothing to write.
func (m *Manager) plan(ctx context.Context, modify func(*layout) error) ([]mutation.Mutation, error) {
	v, err := m.o.State.View()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	nodes := log.Partition{Table: catalog.SystemNodes}
	end, err := v.End(nodes)
	if err != nil {
		return nil, err
	}
	l, versions, err := m.current(ctx, v)
	if err != nil {
		return nil, err
	}
	before := map[log.GroupID]log.Assignment{}
	for g, a := range l.placed {
		before[g] = a.Clone()
	}
	if err := modify(l); err != nil {
		return nil, err
	}
	var all []mutation.Mutation
	for _, g := range l.ids() {
		if old, ok := before[g]; !ok || !reflect.DeepEqual(old, *l.placed[g]) {
			one, err := assignmentMutation(v.Catalog(), g, l.placed[g], versions)
			if err != nil {
				return nil, err
			}
			all = append(all, one)
		}
	}
	if len(all)+len(l.also) == 0 {
		return nil, nil
	}
	return slices.Concat([]mutation.Mutation{catalog.ExpectEnd(nodes, end)}, all, l.also), nil
}

// assignmentMutation returns the write of the next version of a, which expects its row unchanged.
func assignmentMutation(c *catalog.Catalog, g log.GroupID, a *log.Assignment, versions map[log.GroupID]log.Offset) (mutation.Mutation, error) {
	a.Version++
	text, err := json.Marshal(a)
	if err != nil {
		return mutation.Mutation{}, err
	}
	m, err := c.TableByID(catalog.SystemCluster).RowMutation(mutation.Insert, []datum.Value{datum.TextOf(catalog.AssignmentProperty(g)), datum.TextOf(string(text))})
	if version, exists := versions[g]; exists {
		m.Op, m.Version = mutation.Upsert, int64(version)
	}
	return m, err
}
