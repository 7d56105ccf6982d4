package forward

import (
	"context"
	"errors"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/call/result"
	"kalamlog.dev/kalam/query/postgres/pgdriver"
	"kalamlog.dev/kalam/query/write/scratch"
)

// misplacedError is the cause of the error of a transaction whose node lacks some of the groups that it needs.
type misplacedError struct {
	Needs log.GroupSet
	Locks bool // it has locked rows, which a repetition would release for a moment
}

func (e misplacedError) Error() string { return "forward: the transaction needs " + e.Needs.String() }

// misplacementOf returns the misplacedError in err, or the zero value.
func misplacementOf(err error) misplacedError {
	e, _ := errors.AsType[misplacedError](err)
	return e
}

func isMisplaced(err error) bool { return misplacementOf(err).Needs != 0 }

// errMisplaced reports that a transaction cannot continue on a node, and may succeed if it runs again.
func errMisplaced(node log.NodeID, missing log.GroupSet, cause misplacedError) *problem.Error {
	return problem.New(problem.Serialization, "this transaction runs on node %d, which does not have %s", node, missing).
		WithHint("run the transaction again; it then begins on a node that has all of its groups").Because(cause)
}

// runRecorded is run for a unit whose transaction has a journal.
func (j *routing) runRecorded(ctx context.Context, n *journal) error {
	advisory := j.Call.Local.Advisory.SessionUses()
	j.sink.digest, j.wanted = new(digest), n.expected
	if onNotice := j.Call.OnNotice; onNotice != nil {
		j.Call.OnNotice = j.sink.digest.listen(onNotice)
		defer func() { j.Call.OnNotice = onNotice }()
	}
	err := j.run(ctx)
	if advisory != j.Call.Local.Advisory.SessionUses() {
		n.discard()
	}
	if isMisplaced(err) {
		err = j.relocate(ctx, n, err)
	}
	if b := j.Block; b.Transaction() == nil || b.Remote() == nil && b.Transaction().IsMovable() {
		memoryOf(b).journal = nil
	} else {
		n.record(j, j.sink.digest.end(err))
	}
	return err
}

// relocate repeats a transaction on a node that has its groups, and then runs the unit, which has failed with
// a misplacedError. The transaction is lost if one of its statements has another outcome there.
func (j *routing) relocate(ctx context.Context, n *journal, refusal error) error {
	rewound := false
	for err, left := refusal, maxAttempts; ; left-- {
		n.wanted |= j.predict().groups
		n.needs |= misplacementOf(err).Needs | n.expected&n.wanted // the latter has let the earlier statements succeed
		if nodes, apart := j.router.o.Placement.NodesWith(n.needs); apart != nil || n.imports {
			refusal = withRemedy(refusal, nodes, apart)
			break
		}
		m := memoryOf(j.Block)
		m.failed, m.needed = n.first, n.needs
		j.router.affinities.set(n.first, n.needs)
		if left == 0 || misplacementOf(refusal).Locks || !j.canRelocate(ctx, n) {
			break
		}
		rewound = true
		if err = j.repeat(ctx, n); err == nil {
			j.router.forwarded.WithLabelValues("repetition").Inc()
			*j.sink.digest = digest{}
			j.needs, j.wanted, j.tried, j.aside, j.sink.resumes = n.needs, n.wanted, nil, false, j.sink.begun
			if err = j.run(ctx); !isMisplaced(err) {
				return err
			}
		}
		if !isMisplaced(err) {
			break
		}
	}
	if rewound { // its savepoints may be gone
		j.detach()
		j.Block.Conclude(ctx, true)
	}
	if ctx.Err() != nil {
		return call.AsProblem(ctx, ctx.Err())
	}
	return refusal
}

// withRemedy returns the error of a transaction that would fail again, given the results of NodesWith.
func withRemedy(refusal error, nodes []log.NodeID, apart error) error {
	p := problem.New(problem.Unsupported, "%s", problem.As(refusal).Message)
	switch {
	case apart == nil:
		return p.WithHint("a snapshot is imported only on the node that has exported it; connect both sessions to node %d", nodes[0])
	case problem.Is(apart, problem.Unsupported):
		return p.WithHint("%s", problem.As(apart).Hint)
	}
	return apart
}

func (j *routing) canRelocate(ctx context.Context, n *journal) bool {
	r, moved := j.Block.Remote().(*remote)
	return !n.broken && j.Block.Transaction() != nil && j.canRepeat(ctx) && j.Call.Local.Cursors.Mark() == n.cursors && (!moved || len(r.cursors) == 0)
}

// detach makes the host of the transaction discard it. Unlike a rollback, that keeps the advisory locks.
func (j *routing) detach() {
	if r, moved := j.Block.Remote().(*remote); moved {
		r.link.close()
	}
}

var errOtherOutcome = errors.New("forward: a repeated statement has another outcome")

// repeat returns the transaction to the start of its journal, and runs the statements again.
func (j *routing) repeat(ctx context.Context, n *journal) error {
	j.detach()
	local := j.Call.Local
	local.Settings, local.Drawn, local.DropAtCommit = n.settings, cloneDrawn(n.drawn), nil
	if err := j.Block.TakeOver(ctx, j.Call, n.start); err != nil {
		return err
	}
	for i := range n.entries {
		e, seen := &n.entries[i], new(digest)
		switch err := j.repeatEntry(ctx, n, e, seen); {
		case isMisplaced(err):
			return err
		case seen.end(err) != e.seen:
			return errOtherOutcome
		case err != nil:
			j.Block.Fail(ctx)
		}
	}
	return nil
}

func (j *routing) repeatEntry(ctx context.Context, n *journal, e *entry, seen *digest) (err error) {
	template := e.call
	if template.Params, err = scratch.DecodeValues(nil, e.params); err != nil {
		return err
	}
	if e.notices {
		template.OnNotice = seen.listen(func(call.Notice) {})
	}
	piece, err := splitOne(e.sql, template.Postgres)
	if err != nil {
		return err
	}
	ignored := result.Rows(func([]datum.Value) error { return nil })
	step := &routing{router: j.router, needs: n.needs, wanted: n.wanted, sink: guardedSink{Sink: ignored, digest: seen}}
	ctx, step.Call = j.router.o.Engine.NewCall(pgdriver.WithTask(ctx, e.task), &template)
	step.Call.Usage = new(call.Usage)
	step.Block, step.Pieces, step.Task, step.Out, step.Here = j.Block, append(step.Pieces, piece), e.task, &step.sink, j.router.o.Engine.Host
	if err = step.run(ctx); err != nil && step.needs != n.needs { // no node may have its groups together with the others
		return misplacedError{Needs: step.needs}
	}
	return err
}
