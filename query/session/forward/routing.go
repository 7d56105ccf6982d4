package forward

import (
	"cmp"
	"context"
	"crypto/rand"
	"errors"
	"slices"
	"time"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/drafting"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/parse"
	"kalamlog.dev/kalam/query/parse/classify"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/write"
	"kalamlog.dev/kalam/query/write/keptresult"
)

const (
	// maxAttempts bounds how often a transaction is repeated for one unit.
	maxAttempts = 4
	// A unit looks for a node for patience, which allows for an election, and pauses after it has tried all.
	patience    = 10 * time.Second
	searchPause = 100 * time.Millisecond
)

// routing finds the node for one unit.
type routing struct {
	Unit
	router *Router
	sink   guardedSink

	predicted *outlook     // see predict
	needs     log.GroupSet // that some node has lacked
	wanted    log.GroupSet // that later statements of the transaction may need
	tried     []log.NodeID
	deadline  time.Time // of the search; zero before the first failure
	aside     bool      // it runs apart from its transaction
	affected  bool      // a callback has had an effect that a repetition would have again
	uncertain bool      // a host has failed, and may have committed it
}

func (j *routing) run(ctx context.Context) error {
	tx := j.Block.Transaction()
	if r, moved := j.Block.Remote().(*remote); moved {
		return j.continueAt(ctx, r)
	}
	switch guest := j.Call.Local.Front != nil; {
	case j.Block != nil && j.Block.Status() == session.Failed:
		return j.Here(ctx, &j.Unit)
	case tx != nil && (!tx.IsMovable() || guest && len(j.Call.Local.Cursors.Names()) > 0):
		return j.runPinned(ctx, tx)
	case guest: // its front chooses another node
		return j.Here(ctx, &j.Unit)
	}
	err := j.search(ctx, j.firstNode())
	if j.uncertain {
		return explainUncertain(err)
	}
	return err
}

func (j *routing) predict() *outlook {
	if j.predicted == nil {
		j.predicted = new(outlook)
		for _, p := range j.Pieces {
			o := j.router.outlooks.of(j.router.o.Materializer.Catalog(), j.Call, p)
			o.groups |= j.predicted.groups
			*j.predicted = o
		}
	}
	return j.predicted
}

// firstNode returns the node for the first attempt.
func (j *routing) firstNode() log.NodeID {
	r, self := j.router, j.router.o.Log.Node()
	if j.Call.Describe && (j.Block.Transaction() == nil || !j.Call.Local.Settings.Modes().Repeatable()) { // it takes no snapshot
		return self
	}
	if missing := r.missing(); j.needs|j.wanted != 0 || missing != 0 && j.predict().groups&missing != 0 {
		node, _ := j.nextNode()
		return cmp.Or(node, self)
	}
	leader := j.leader()
	if j.Yields = leader != self && j.predict().plain && j.Block.Transaction() == nil; j.Yields {
		return self
	}
	return leader
}

// leader returns the node that can run the unit faster than this one, or else this one.
func (j *routing) leader() log.NodeID {
	l, local := j.router.o.Log, j.Call.Local
	movable := len(j.Pieces) == 1 && j.Task == nil && !local.ReadOnly() && !local.Advisory.Active() &&
		!local.Settings.Modes().Repeatable() && len(local.Cursors.Names()) == 0
	repeatable := j.Block.Transaction() != nil || j.takesKey()
	if !movable || !repeatable || j.isQuery() || !j.predict().writes {
		return l.Node()
	}
	leader := l.LeaderOf(j.predicted.home)
	if leader.Replica == 0 || j.router.pool.hasFailed(leader.Node()) {
		return l.Node()
	}
	return leader.Node()
}

// isQuery reports without a prediction that the statement neither writes nor locks.
func (j *routing) isQuery() bool {
	p := j.Pieces[0]
	return p.FirstWord() == "select" && !j.router.o.Materializer.Catalog().Objects().Any() && classify.ReadsOnly(p)
}

// search tries one node after another, until one has run the unit or it cannot be repeated.
func (j *routing) search(ctx context.Context, node log.NodeID) error {
	for {
		err := j.attempt(ctx, node)
		if j.Yields && errors.Is(err, ErrInteractive) {
			j.Yields, node = false, j.leader()
			continue
		}
		groups, elsewhere := log.GroupsElsewhere(err)
		if !elsewhere && !isUnavailable(err) || !j.canRepeat(ctx) {
			return err
		}
		j.needs, j.tried, j.Yields, j.sink.resumes = j.needs|groups, append(j.tried, node), false, j.sink.begun
		if node, err = j.awaitNode(ctx); err != nil {
			return err
		}
	}
}

// awaitNode is nextNode, but begins again when all nodes have been tried, unless a group is down.
func (j *routing) awaitNode(ctx context.Context) (log.NodeID, error) {
	if j.deadline.IsZero() {
		j.deadline = clock.System{}.Now().Add(patience)
	}
	for {
		node, remedy := j.nextNode()
		if node != 0 || problem.Is(remedy, problem.Unsupported) {
			return node, remedy
		}
		if j.router.o.Log.Placement().Down()&j.needs != 0 || time.Until(j.deadline) <= 0 {
			return 0, log.Unavailable(j.needs, nil)
		}
		if !clock.Sleep(ctx, searchPause) {
			return 0, call.AsProblem(ctx, ctx.Err())
		}
		j.tried = nil
		if j.aside {
			j.tried = append(j.tried, j.router.o.Log.Node())
		}
	}
}

// nextNode returns the best node that has not been tried, or 0. It prefers those with the predicted groups.
func (j *routing) nextNode() (_ log.NodeID, remedy error) {
	r, self := j.router, j.router.o.Log.Node()
	for _, groups := range []log.GroupSet{j.needs | j.predict().groups | j.wanted, j.needs | j.predict().groups, j.needs} {
		if groups&r.missing() == 0 && !slices.Contains(j.tried, self) {
			return self, nil
		}
		if groups == 0 {
			continue
		}
		var nodes []log.NodeID
		nodes, remedy = r.o.Placement.NodesWith(groups)
		if i := slices.IndexFunc(nodes, func(n log.NodeID) bool { return n != self && !slices.Contains(j.tried, n) }); i >= 0 {
			return nodes[i], nil
		}
	}
	return 0, remedy
}

func (j *routing) canRepeat(ctx context.Context) bool {
	if copying, ok := j.Task.(*pgdriver.CopyFrom); ok && copying.Failure != nil { // its rows are gone
		return false
	}
	return ctx.Err() == nil && !j.sink.sent && !j.affected && (!j.uncertain || j.Terms.Once.Key != "")
}

// attempt runs the unit on a node. If that lacks a group or fails, the session is as it was before.
func (j *routing) attempt(ctx context.Context, node log.NodeID) (err error) {
	undo := func(context.Context) error { return nil }
	if j.Block.Transaction() != nil && !j.aside && parse.TransactionWord(j.Pieces[0]) == "" {
		undo = j.Block.Checkpoint()
	} else if j.Block.Transaction() != nil && !j.aside {
		j.affected = true // a transaction command cannot be undone
	}
	if node == j.router.o.Log.Node() {
		err = j.Here(ctx, &j.Unit)
	} else {
		err = j.attemptAt(ctx, node)
	}
	if _, elsewhere := log.GroupsElsewhere(err); !j.affected && (elsewhere || isUnavailable(err)) && undo(ctx) != nil {
		j.affected = true
	}
	return err
}

func (j *routing) attemptAt(ctx context.Context, node log.NodeID) error {
	r, err := j.router.open(ctx, node, j.Call, j.Block, j.predict().home)
	if err != nil {
		return err
	}
	alone := j.Block.Transaction() == nil && !j.Call.Describe
	if alone {
		j.generateKey()
	}
	q := j.request()
	switch {
	case j.aside:
		q.Aside, q.Transaction = true, &session.Handover{User: j.Call.Caller.Name, Now: j.Block.Began()}
	case j.Block.Transaction() != nil:
		q.Transaction = j.Block.Handover()
	}
	reason := "leader"
	if j.needs|(q.Groups|j.wanted)&j.router.missing() != 0 {
		reason = "placement"
	}
	j.router.forwarded.WithLabelValues(reason).Inc()
	err = r.exchange(ctx, q, j)
	if alone && j.mayWrite() && (errors.Is(err, errLost) || isInterrupted(err)) {
		j.uncertain, j.Repeats, j.Terms.Once.Unused = true, j.Repeats || j.Terms.Once.Unused, false
		return unavailable(node, errLost)
	}
	if isInterrupted(err) && j.Block.Transaction() == nil {
		return unavailable(node, errLost)
	}
	return err
}

// mayWrite reports whether a unit outside a transaction may commit anything.
func (j *routing) mayWrite() bool {
	_, exports := j.Task.(pgdriver.CopyTable)
	o := j.predict()
	return !exports && (o.writes || len(j.Pieces) > 1 || !classify.ReadsOnly(j.Pieces[0]) || !j.Pieces[0].ReturnsRows())
}

// takesKey reports whether an idempotency key leaves the effect of the unit as it is.
func (j *routing) takesKey() bool {
	words := []string{"insert", "update", "delete", "merge", "with", "select", "values", "call", "do", "commit", "end"}
	return !j.Terms.Steps && j.Task == nil && slices.Contains(words, j.Pieces[0].FirstWord())
}

// generateKey gives a statement an idempotency key, with which it can be repeated if its host fails.
func (j *routing) generateKey() {
	o, word := &j.Terms.Once, j.Pieces[0].FirstWord()
	if o.Key != "" || !j.takesKey() {
		return
	}
	o.User, o.Key, o.Unused, o.Progress = j.Call.Caller.Name, rand.Text(), true, new(write.Progress)
	o.OnReplay = func() { j.Call.Local.Drawn = drafting.Drawn{} } // currval would return the values of the repetition
	if word == "select" || word == "values" || word == "call" {
		o.Result = new(keptresult.Recorder)
	}
}

// runPinned runs a statement in a transaction that cannot move. A query that needs other groups runs aside,
// in a read-only transaction on another node, if the changes and the snapshot cannot affect it. Other such
// statements fail with a misplacedError.
func (j *routing) runPinned(ctx context.Context, tx *write.Interactive) error {
	changed, committed, repeatable := tx.ChangedGroups(), tx.CommitGroups(), j.Call.Local.Settings.Modes().Repeatable()
	err := j.Here(ctx, &j.Unit)
	groups, elsewhere := log.GroupsElsewhere(err)
	if !elsewhere {
		return err
	}
	refusal := errMisplaced(j.router.o.Log.Node(), groups, misplacedError{Needs: committed | groups, Locks: tx.HasChangedRows()})
	o := j.predict()
	if j.mayWrite() && !j.Call.Describe || repeatable || o.dynamic || (o.groups|groups)&changed != 0 || !j.canRepeat(ctx) {
		return refusal
	}
	j.aside, j.needs, j.tried, j.sink.resumes = true, groups, []log.NodeID{j.router.o.Log.Node()}, j.sink.begun
	node, err := j.awaitNode(ctx)
	if err == nil {
		err = j.search(ctx, node)
	}
	if _, elsewhere = log.GroupsElsewhere(err); elsewhere || problem.Is(err, problem.ReadOnlyTransaction) {
		return refusal
	}
	return err
}

// continueAt runs a statement of a transaction that has moved.
func (j *routing) continueAt(ctx context.Context, r *remote) error {
	commits := parse.TransactionWord(j.Pieces[0]) == parse.CommitWord && !j.Call.Describe
	if commits {
		j.generateKey()
	}
	j.router.forwarded.WithLabelValues("transaction").Inc()
	failed, groups, settings := j.Block.Status() == session.Failed, r.commitGroups, j.Call.Local.Settings
	err := r.exchange(ctx, j.request(), j)
	switch {
	case commits && !failed && (isUnavailable(err) || isInterrupted(err)):
		return j.settle(ctx, r.node, groups, settings)
	case !isUnavailable(err):
		return err
	case parse.TransactionWord(j.Pieces[0]) == parse.RollbackWord:
		return j.Here(ctx, &j.Unit)
	case commits:
		j.Block.End(ctx)
	}
	return errRolledBack(r.node)
}

// guardedSink records whether a unit has sent anything that its repetition would send again.
type guardedSink struct {
	result.Sink
	digest  *digest // may be nil
	begun   bool
	sent    bool // more than the columns
	resumes bool // the next call of Begin repeats the last one
}

// Begin implements result.Sink.
func (s *guardedSink) Begin(columns []result.Column) error {
	if s.resumes {
		s.resumes = false
		return nil
	}
	s.begun = true
	return s.Sink.Begin(columns)
}

// Row implements result.Sink.
func (s *guardedSink) Row(values []datum.Value) error {
	s.sent = true
	if s.digest != nil {
		s.digest.add(values)
	}
	return s.Sink.Row(values)
}

// End implements result.Sink.
func (s *guardedSink) End(sum result.Summary) error {
	s.sent = true
	if s.digest != nil {
		s.digest.count = sum.RowCount
		s.digest.say(sum.Notices...)
	}
	return s.Sink.End(sum)
}
