package log

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"testing"

	"github.com/cockroachdb/pebble/v2/vfs"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log/datadir"
)

// withGroups gives o the Folds of so many groups.
func withGroups(o Options, groups int) Options {
	for i := 2; i <= groups; i++ {
		o.Others = append(o.Others, newMapFold(vfs.Default, filepath.Join(o.Dir, fmt.Sprintf("state%d.json", i))))
	}
	if o.Identity.Node != 0 {
		o.Identity.Groups = groups
	}
	return o
}

// userTables are tables of which each of three groups has two.
var userTables = []TableID{1000, 1001, 1002, 1003, 1004, 1005}

// writeTables appends a change to partitions of each table, through its group, and returns a
// position that covers them.
func writeTables(t *testing.T, l *Log, text string) Position {
	t.Helper()
	var all Position
	for _, table := range userTables {
		batch := batchOf(write{Partition{Table: table, ID: 0}, text}, write{Partition{Table: table, ID: 1}, fmt.Sprint(text, table)})
		r, err := l.ProposeTo(testContext(t), l.GroupOf(Partition{Table: table}), batch, ProposeOptions{})
		for problem.Is(err, problem.Timeout) { // another leader was elected: the outcome is unknown
			if r.Position, err = l.Barrier(testContext(t)); err == nil && !slices.Contains(readAll(t, l, Partition{Table: table, ID: 0}), text) {
				r, err = l.ProposeTo(testContext(t), l.GroupOf(Partition{Table: table}), batch, ProposeOptions{})
			}
		}
		if err != nil {
			t.Fatal(err)
		}
		all = all.Max(r.Position)
	}
	return all
}

func checkTables(t *testing.T, l *Log, want ...string) {
	t.Helper()
	for _, table := range userTables {
		if got := readAll(t, l, Partition{Table: table, ID: 0}); !slices.Equal(got, want) {
			t.Errorf("table %d has %v, want %v", table, got, want)
		}
		tail, err := l.Tail(table, 2, Position{})
		if err != nil {
			t.Fatal(err)
		}
		var seen []Record
		for len(seen) < 2*len(want) {
			records, err := tail.Next(testContext(t), 1<<20)
			if err != nil {
				t.Fatal(err)
			}
			seen = append(seen, records...)
		}
		if p := tail.Position().Parts(); len(p) != 1 || p[0].Group != l.GroupOf(Partition{Table: table}) {
			t.Errorf("a tail of table %d is at %v", table, p)
		}
		tail.Close()
	}
}

// Tables are spread over the groups; what each has been told survives the death of the process, and
// a position speaks of all of them.
func TestSeveralGroups(t *testing.T) {
	t.Parallel()
	l := openTestLog(t, withGroups(testOptions(t.TempDir()), 3))
	at := writeTables(t, l, "a").Max(writeTables(t, l, "b"))
	if len(at.Parts()) != 3 || !l.Position().Covers(at) {
		t.Errorf("written up to %s, the log is at %s", at, l.Position())
	}
	checkTables(t, l, "a", "b")
	if err := l.Checkpoint(testContext(t)); err != nil {
		t.Fatal(err)
	}
	at = writeTables(t, l, "c")
	killed := filepath.Join(t.TempDir(), "killed")
	copyTree(t, l.options.Dir, killed)

	l = openTestLog(t, withGroups(testOptions(killed), 3))
	if err := l.Reach(testContext(t), at); err != nil {
		t.Errorf("after a restart: %v", err)
	}
	checkTables(t, l, "a", "b", "c")
	for _, p := range []Position{PositionOf(Part{Group: 2, Index: at.Part(2).Index + 1000}), PositionOf(Part{Group: 4, Index: 1})} {
		if err := l.Reach(testContext(t), p); !problem.Is(err, problem.PositionInvalid) {
			t.Errorf("reach %s: %v", p, err)
		}
	}
	if _, err := l.Tail(9, 3, Position{}); !problem.Is(err, problem.Unsupported) {
		t.Errorf("a tail over partitions of several groups: %v", err)
	}
	if err := l.Drop(1001); err != nil {
		t.Fatal(err)
	}
	if tables, err := l.Tables(); err != nil || slices.Contains(tables, 1001) || !slices.Contains(tables, 1004) {
		t.Errorf("tables after a drop: %v, %v", tables, err)
	}
}

func TestMissingFolderOfAGroupIsRefused(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	l := openTestLog(t, withGroups(testOptions(dir), 3))
	writeTables(t, l, "a")
	if err := errors.Join(l.Checkpoint(testContext(t)), l.Close()); err != nil {
		t.Fatal(err)
	}
	folder := datadir.GroupDir(vfs.Default, dir, 3)
	if err := errors.Join(os.RemoveAll(folder), os.Remove(filepath.Join(dir, "state3.json"))); err != nil {
		t.Fatal(err)
	}
	_, err := Open(testContext(t), withGroups(testOptions(dir), 3))
	if damage, ok := errors.AsType[*CorruptionError](err); !ok || damage.Path != folder {
		t.Errorf("got %v, want an error that names %s", err, folder)
	}
}

// A data directory is opened with as many groups as it was made with.
func TestNumberOfGroupsIsFixed(t *testing.T) {
	t.Parallel()
	o := withGroups(testOptions(t.TempDir()), 3)
	o.Identity = datadir.FirstIdentity(1, 1)
	o.Identity.Groups = 2
	if _, err := Open(testContext(t), o); err == nil {
		t.Error("a log of two groups was opened with three")
	}
}

// Members of a cluster are members of every group. A change that was cut off between two groups is
// told, and finished by repeating it; each group may be led by another node.
func TestMembersOfSeveralGroups(t *testing.T) {
	t.Parallel()
	w := newNetwork(t, 3)
	var options []Options
	for i := range 2 {
		options = append(options, withGroups(w.options(t.TempDir(), datadir.FirstIdentity(NodeID(i+1), 1, 2)), 2))
	}
	logs := openNodes(t, options...)
	writeTables(t, logs[0], "a")
	m := membersOf(t, logs[0])
	r := m.NextReplica(3)
	half := m
	half.groups = m.groups[:1]
	if err := logs[0].Membership().AddMember(testContext(t), half, r); err != nil {
		t.Fatal(err)
	}
	m = membersOf(t, logs[0])
	if one, ok := m.Of(3); !ok || !one.Partly || one.Voter {
		t.Errorf("a replica that is in one of two groups: %+v", one)
	}
	if err := logs[0].Membership().AddMember(testContext(t), m, r); err != nil {
		t.Fatal(err)
	}
	joining := datadir.JoiningIdentity(r, "")
	logs = append(logs, openNodes(t, withGroups(w.options(t.TempDir(), joining), 2))...)
	if err := logs[2].Membership().Promote(testContext(t), membersOf(t, logs[2]), r); err != nil {
		t.Fatal(err)
	}
	waitFor(t, func() bool { // an election may come between
		for i, leader := range []ReplicaID{r, 1} {
			if err := logs[0].Membership().TransferLeader(testContext(t), GroupID(i+1), leader); err != nil {
				t.Fatal(err)
			}
		}
		l := logs[0].Leaders()
		return l[0].Replica == r && l[1].Replica == 1
	})
	writeTables(t, logs[1], "b")
	catchUp(t, logs...)
	for _, l := range logs {
		checkTables(t, l, "a", "b")
	}
	if err := logs[0].Membership().RemoveMember(testContext(t), membersOf(t, logs[0]), 2); err != nil {
		t.Fatal(err)
	}
	if m := membersOf(t, logs[0]); len(m.List) != 2 {
		t.Errorf("members after one was removed: %+v", m.List)
	}
	closeNodes(t, logs...)
}
