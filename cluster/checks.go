package cluster

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"time"

	"kalamlog.dev/kalam/cluster/placement"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/manifest"
)

// answering returns the states of the members that answer now with their data, including this
// node's. Some may still be starting.
func (c *Cluster) answering(ctx context.Context, members log.Members) map[log.NodeID]State {
	states := map[log.NodeID]State{}
	if c.o.Contacts != nil {
		nodes := make([]Node, len(members.List))
		for i, m := range members.List {
			nodes[i] = Node{Target: m.Target, Replica: m.Replica}
		}
		ctx, cancel := context.WithTimeout(ctx, statusTimeout)
		defer cancel()
		states = c.o.Contacts.pollWithin(ctx, c.state(), nodes)
	}
	states[c.o.Identity.Node] = c.state()
	return states
}

// checker verifies the data of nodes, and that the cluster can do without one of them.
type checker struct{ cluster *Cluster }

func (c *Cluster) checker() checker { return checker{c} }

// checkNodes refuses to remove node if the majority would be lost, if node runs although it is said
// to be lost, or if this node may have no room to record the change. It returns the states of the
// members that answer.
func (k checker) checkNodes(ctx context.Context, members log.Members, node log.NodeID, lost bool) (map[log.NodeID]State, error) {
	states := k.cluster.answering(ctx, members)
	if _, runs := states[node]; runs && lost {
		if m, _ := members.Of(node); m.Leaving {
			return nil, errPartial(m)
		}
		return nil, errRunning(node)
	}
	if err := checkMajority(members, k.cluster.o.Log.Placement().Placed(), node, states); err != nil {
		return nil, err
	}
	if k.cluster.o.Log.DiskFull() {
		return nil, errFull(k.cluster.o.Identity.Node).WithHint("free space on it, or give the --url of another node")
	}
	return states, nil
}

func errFull(node log.NodeID) *problem.Error {
	return problem.New(problem.DiskFull, "the disk of node %d is full; nothing was changed", node).WithHint("free space on it first")
}

// checkMajority refuses to remove node if, in any Raft group, the voters that are ready and have
// disk space would not be a majority of those that remain. A placed group removes the replica later,
// without its vote, and therefore needs a majority of its present voters.
func checkMajority(members log.Members, placed log.GroupSet, node log.NodeID, states map[log.NodeID]State) error {
	for i, voters := range members.Voters() {
		remaining := slices.DeleteFunc(slices.Clone(voters), func(r log.ReplicaID) bool { return r.Node() == node })
		if len(remaining) == len(voters) {
			continue
		}
		able := slices.DeleteFunc(slices.Clone(remaining), func(r log.ReplicaID) bool { return !states[r.Node()].Ready || states[r.Node()].DiskFull })
		if g := log.GroupID(i + 1); placed.Has(g) && 2*len(able) <= len(voters) {
			return problem.New(problem.BadRequest, "without node %d, Raft group %d would have no majority: %d of its %d voters could take writes", node, g, len(able), len(voters)).
				WithHint(`start its nodes and move it with "kalam cluster move-group"; if they are lost, use "kalam cluster recover --with"`)
		}
		if len(remaining) == 0 {
			return problem.New(problem.Unsupported, "node %d is the last one that votes: without it the cluster would be gone", node)
		}
		var unable []string
		hint := "start the nodes that are down, or replace or remove them first"
		for _, r := range remaining {
			switch st := states[r.Node()]; {
			case !st.Ready:
				unable = append(unable, fmt.Sprintf("node %d is down", r.Node()))
			case st.DiskFull:
				unable = append(unable, fmt.Sprintf("the disk of node %d is full", r.Node()))
				hint = "free space on the full disks, or add a node first"
			}
		}
		if 2*len(able) <= len(remaining) {
			return problem.New(problem.BadRequest, "removing node %d would leave the cluster without a majority: %d of the %d other voters can take writes (%s)",
				node, len(able), len(remaining), strings.Join(unable, ", ")).WithHint("check the node's number; %s", hint)
		}
	}
	return nil
}

// checkFiles refuses to remove node if none of the other voters that are ready has an intact copy
// of a data file in some groups, which this node serves, and which have the same members.
func (k checker) checkFiles(ctx context.Context, groups log.GroupSet, members []log.Member, node log.NodeID, states map[log.NodeID]State) error {
	named, _, err := k.cluster.files.compare()
	if err != nil {
		return err
	}
	alone := slices.DeleteFunc(filesOf(named), func(f file) bool { return !groups.Has(groupOfFile(k.cluster.o.State.Catalog(), f.Path)) })
	for _, m := range members {
		if m.Voter && m.Replica.Node() != node && states[m.Replica.Node()].Ready {
			if missing, err := k.cluster.files.missingOn(ctx, m, alone); err == nil {
				alone = missing
			}
		}
	}
	if m, ok := (log.Members{List: members}).Of(node); ok && states[node].Ready {
		if missing, err := k.cluster.files.missingOn(ctx, m, alone); err == nil { // lost already
			alone = slices.DeleteFunc(alone, among(missing))
		}
	}
	if len(alone) == 0 {
		return nil
	}
	if named, _, err = k.cluster.files.compare(); err != nil { // files may have been merged meanwhile
		return err
	}
	if alone = slices.DeleteFunc(alone, not(among(filesOf(named)))); len(alone) == 0 {
		return nil
	}
	return problem.New(problem.BadRequest, "node %d may have the only copy of %s", node, describeFiles(k.cluster.o.State, alone)).
		WithHint("keep it running while the others fetch the files, and try again; if it is lost, --accept-data-loss gives up the rows in these files")
}

func among(files []file) func(file) bool {
	paths := make(map[string]bool, len(files))
	for _, f := range files {
		paths[f.Path] = true
	}
	return func(f file) bool { return paths[f.Path] }
}

func not(f func(file) bool) func(file) bool { return func(one file) bool { return !f(one) } }

// describeFiles returns a phrase such as "3 data files (app.orders, app.users)".
func describeFiles(t Tables, files []file) string {
	var tables []string
	for _, f := range files {
		id, _ := manifest.ParsePath(f.Path)
		if table := t.Catalog().StoredTable(id); table != nil {
			tables = append(tables, table.QualifiedName())
		}
	}
	slices.Sort(tables)
	noun := "data files"
	if len(files) == 1 {
		noun = "data file"
	}
	return fmt.Sprintf("%d %s (%s)", len(files), noun, strings.Join(slices.Compact(tables), ", "))
}

// progressEvery is how often a check of the stored data logs how far it is.
const progressEvery = 10 * time.Second

// CheckStored reads the state store, and with check the segments of every table. It returns the
// first damage.
func CheckStored(ctx context.Context, t Tables, check func(context.Context, log.Partition) error, logger *slog.Logger) error {
	if err := t.CheckStore(ctx); err != nil {
		return err
	}
	tables, progress := t.Catalog().StoredTables(), time.NewTicker(progressEvery)
	defer progress.Stop()
	for i, table := range tables {
		for _, p := range table.LogPartitions() {
			if c := t.Catalog(); !c.Served().Has(c.GroupOf(p)) {
				continue
			}
			select {
			case <-progress.C:
				logger.Info("checking the segments", "table", table.QualifiedName(), "tables_done", i, "tables", len(tables))
			default:
			}
			if err := check(ctx, p); err != nil {
				return fmt.Errorf("check %s: %w", table.QualifiedName(), err)
			}
		}
	}
	return nil
}

// checkRequest is the question of serveCheck.
type checkRequest struct {
	DataFiles bool `json:"data_files,omitempty"` // check them too
	// Placed has the groups that the node must serve. It checks all that it serves.
	Placed log.GroupSet `json:"placed,omitempty"`
	// Except has the groups whose segments do not matter.
	Except log.GroupSet `json:"except,omitempty"`
}

// serveCheck returns why this node's replica is not known to be complete and intact, or "".
func (k checker) serveCheck(ctx context.Context, q checkRequest) (string, error) {
	within, cancel := context.WithTimeout(ctx, 2*callTimeout)
	defer cancel()
	if _, err := k.cluster.o.Log.Barrier(within); err != nil {
		return "it has not caught up: " + err.Error(), nil
	}
	if k.cluster.o.Log.Placement().Require(q.Placed) != nil {
		return fmt.Sprintf("it does not serve %s", q.Placed&^k.cluster.o.Log.Placement().Served()), nil
	}
	err := k.cluster.o.Log.CheckRaftLog(ctx)
	if err == nil {
		err = CheckStored(ctx, k.cluster.o.State, func(ctx context.Context, p log.Partition) error {
			if q.Except.Has(k.cluster.o.Log.GroupOf(p)) {
				return nil
			}
			return k.cluster.o.Log.Check(ctx, p)
		}, k.cluster.o.Logger)
	}
	if q.DataFiles && ctx.Err() == nil {
		err = errors.Join(err, k.cluster.files.checkAll(ctx))
	}
	if err == nil {
		err = k.cluster.o.Log.Placement().Require(q.Placed) // otherwise the checks may have omitted one
	}
	if err == nil || ctx.Err() != nil {
		return "", context.Cause(ctx)
	}
	k.cluster.o.Logger.Error("the check of this node's data has failed", "error", err)
	return strings.ReplaceAll(err.Error(), "\n", "; "), nil
}

// checkReplicas refuses to remove leavers unless, for each of their groups, one of the other voters has an
// intact replica. Parts of several do not count, because a replica is sent whole.
func (k checker) checkReplicas(ctx context.Context, members log.Members, leavers placement.Leavers, states map[log.NodeID]State) error {
	var faults []string
	unproven, everywhere := groupsOfLeavers(leavers), ^k.cluster.o.Log.Placement().Placed()
	for _, m := range members.List {
		groups := unproven & (k.groupsOf(members, m.Replica.Node(), true) | everywhere) &^ leavers[m.Replica.Node()]
		if !m.Voter || groups == 0 || !states[m.Replica.Node()].Ready {
			continue
		}
		q := checkRequest{Placed: groups &^ log.CatalogGroup, Except: ^groups}
		if groups.Has(1) {
			q.Except &^= everywhere
		}
		fault, err := k.faultOf(ctx, m, q)
		switch {
		case ctx.Err() != nil:
			return context.Cause(ctx)
		case err != nil:
			fault = withoutCall(err).Error()
		case fault == "" && groups == unproven:
			return nil
		case fault == "":
			unproven &^= groups
			continue
		}
		faults = append(faults, fmt.Sprintf("node %d: %s", m.Replica.Node(), fault))
	}
	nodes, of := "node "+strings.ReplaceAll(strings.Trim(fmt.Sprint(leaversOf(leavers, unproven)), "[]"), " ", " or "), ""
	if !unproven.Has(1) {
		of = " of " + unproven.String()
	}
	return problem.New(problem.BadRequest, "%s may have the only intact replica%s (%s)", nodes, of, cmp.Or(strings.Join(faults, "; "), "no other voter is ready")).
		WithHint("keep %s running, and replace the damaged nodes first; if it is lost, --accept-data-loss gives up what is damaged", nodes)
}

// CheckData has nodes check their Raft logs, state, segments and data files, all at the same time.
// It returns a line for each node that is damaged or could not be checked.
func (c *Cluster) CheckData(ctx context.Context, nodes []uint64) ([]string, error) {
	members, err := c.o.Log.Members(ctx)
	if err != nil {
		return nil, err
	}
	faults := make([]string, len(nodes))
	var checks sync.WaitGroup
	for i, node := range nodes {
		m, ok := members.Of(log.NodeID(node))
		if !ok {
			continue // removed meanwhile
		}
		checks.Go(func() {
			if fault, err := c.checker().faultOf(ctx, m, checkRequest{DataFiles: true}); err != nil {
				faults[i] = fmt.Sprintf("the files of node %d were not checked: %v", node, withoutCall(err))
			} else if fault != "" {
				faults[i] = fmt.Sprintf("node %d: %s", node, fault)
			}
		})
	}
	checks.Wait()
	return slices.DeleteFunc(faults, func(fault string) bool { return fault == "" }), context.Cause(ctx)
}

// faultOf returns the answer of a member to serveCheck.
func (k checker) faultOf(ctx context.Context, m log.Member, q checkRequest) (fault string, err error) {
	if m.Replica == k.cluster.o.Identity.Replica {
		return k.serveCheck(ctx, q)
	}
	err = k.cluster.caller.callLong(ctx, m.Target, pathCheck, q, &fault)
	return fault, err
}

// isEmpty reports whether a member is known to have no data: it has never run, or it answers from
// an empty data directory.
func (k checker) isEmpty(ctx context.Context, m log.Member) bool {
	row, known, err := k.cluster.node(m.Replica.Node())
	if err == nil && known && row.Replica == m.Replica && row.State == invited && !m.Voter {
		return true
	}
	ctx, cancel := context.WithTimeout(ctx, statusTimeout)
	defer cancel()
	var st State
	return k.cluster.ask(ctx, Node{Target: m.Target}, &st) == nil && st.Node == m.Replica.Node() && st.Replica == 0
}

// checkCopies refuses to remove m if it may have the only intact copy of anything.
func (k checker) checkCopies(ctx context.Context, members log.Members, m log.Member, states map[log.NodeID]State) error {
	node := m.Replica.Node()
	if _, hasData := states[node]; !hasData && k.isEmpty(ctx, m) {
		return nil
	}
	placed := k.groupsOf(members, node, false) &^ log.CatalogGroup
	if err := k.checkReplicas(ctx, members, placement.Leavers{node: placed | log.CatalogGroup}, states); err != nil {
		return err
	}
	if err := k.checkFiles(ctx, ^k.cluster.o.Log.Placement().Placed(), members.List, node, states); err != nil {
		return err
	}
	return k.checkFilesOf(ctx, placement.Leavers{node: placed})
}
