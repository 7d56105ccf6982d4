package routine

import (
	"context"
	"strings"

	"kalamlog.dev/kalam/internal/format/size"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/pgvalue"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/query/call"
	"kalamlog.dev/kalam/query/routine/cursor"
	"kalamlog.dev/kalam/query/routine/plpgsql"
	"kalamlog.dev/kalam/query/routine/routinedef"
	"kalamlog.dev/kalam/query/session"
	"kalamlog.dev/kalam/query/session/isolation"
	"kalamlog.dev/kalam/query/write"
)

const (
	maxDepth        = 200
	maxContextBytes = 32 << 10
)

// frame is one running routine. It implements plpgsql.Host.
type frame struct {
	*Runner
	parent     *frame
	depth      int
	bytes      *int // of the variables of all frames
	activation *plpgsql.Activation
	atomic     *catalog.Object // the routine at the start of the call, if it has RETURN or BEGIN ATOMIC

	block *session.Block // nil without a transaction
	base  *call.Call     // with the owner's rights, if the routine has them
	call  *call.Call     // base with the current transaction, role and settings
	cache *cache         // for call
	// names is the catalog of the last refresh, for which cache has the translations.
	names *catalog.Catalog

	snapshot *isolation.Transaction // of the calling statement, if the routine is not volatile; may be nil

	rowOwner call.Typed // see call.Trigger.Owner

	readOnly  bool
	mayFinish bool // COMMIT and ROLLBACK are allowed

	trial  bool // see call.Call.Trial
	impure bool // the trial has failed
}

// enter returns the frame for a call in a transaction. Its statements can name some relations.
func (r *Runner) enter(c *call.Call, relations []call.Relation) (*frame, error) {
	if write.TransactionOf(c) == nil {
		return nil, write.ErrNeedsTransaction
	}
	return r.newFrame(c, relations)
}

func (r *Runner) newFrame(c *call.Call, relations []call.Relation) (*frame, error) {
	f := &frame{Runner: r, bytes: new(int), base: c.Nested(), trial: c.Trial}
	if parent, ok := c.Frame.(*frame); ok {
		f.parent, f.depth, f.bytes = parent, parent.depth+1, parent.bytes
	}
	if f.depth >= maxDepth {
		return nil, problem.New(problem.TooExpensive, "stack depth limit exceeded").WithState("54001").
			WithHint("routines and triggers can be nested %d levels deep", maxDepth)
	}
	f.base.Frame, f.base.Relations, f.block = f, relations, r.driver.Sessions.BlockOf(f.base)
	return f, f.refresh()
}

// refresh follows whatever may have changed the transaction, the catalog, the role or a setting.
func (f *frame) refresh() error {
	c := f.block.Within(f.base)
	names := c.Catalog(f.driver.Materializer)
	c, err := c.Current(names.Rights())
	if err == nil {
		c.Long = f.driver.Materializer.Extents().Long() // before the basis, so that it is not newer
		f.call, f.cache, f.names = c, f.caches.of(f.driver.BasisOf(c)), names
	}
	return err
}

func (f *frame) catalog() *catalog.Catalog { return f.call.Catalog(f.driver.Materializer) }

// as calls run with the rights, the settings and the restrictions of a routine.
func (f *frame) as(o *catalog.Object, run func() error) error {
	f.base.InStoredRoutine, f.call.InStoredRoutine = true, true // both are its own copies
	d, err := catalog.DefinitionOf[routinedef.Definition](o)
	if err == nil && d.Definer {
		err = f.becomeOwner(o.Owner, d.CallerRows)
	}
	if err != nil {
		return err
	}
	if d.Procedure && !d.Definer && len(d.Settings) == 0 {
		f.allowFinish()
	}
	f.readOnly = d.Volatility != routinedef.Volatile && !d.Procedure
	return f.withSettings(d.Settings, run)
}

// becomeOwner applies SECURITY DEFINER.
func (f *frame) becomeOwner(owner string, keepsCaller bool) error {
	c, err := f.call.AsOwner(f.catalog().Rights(), owner)
	if err != nil {
		return err
	}
	if keepsCaller {
		c = c.OnBehalf(f.call.Caller.Delegate())
	}
	f.base = c
	return f.refresh()
}

func (f *frame) withSettings(all []routinedef.Setting, run func() error) error {
	if len(all) == 0 {
		return run()
	}
	restore, err := f.call.Local.Settings.Override(all[0].Name, all[0].Value, f.driver.Sessions.SettingContext(f.call))
	if err != nil {
		return err
	}
	defer restore()
	if err := f.refresh(); err != nil {
		return err
	}
	return f.withSettings(all[1:], run)
}

// allowFinish lets f end the transaction if only CALL and DO have led to it, outside of BEGIN.
func (f *frame) allowFinish() {
	if f.parent == nil {
		f.mayFinish = f.block.IsImplicit()
	} else {
		f.mayFinish = f.parent.mayFinish && f.parent.activation.InCall()
	}
}

func (f *frame) interpret(ctx context.Context, kind string, p *program, args []plpgsql.Value, emit func(plpgsql.Value) error) error {
	f.activation = &plpgsql.Activation{Function: p.Function, Signature: p.signature, Host: f, Result: p.result, Emit: emit, RowOwner: f.rowOwner}
	err := f.activation.Run(ctx, args)
	if f.impure {
		return call.ErrNotPure
	}
	f.calls.WithLabelValues(kind).Inc()
	if err != nil {
		f.failures.WithLabelValues(kind).Inc()
	}
	return err
}

// failsTrial precedes everything but the computation of values. It reports whether that must be omitted.
func (f *frame) failsTrial() bool {
	f.impure = f.trial
	return f.impure
}

func (f *frame) Attempt(ctx context.Context, run func() bool) error {
	if f.failsTrial() {
		return call.ErrNotPure
	}
	if err := f.block.Attempt(ctx, run); err != nil {
		return err
	}
	return f.refresh()
}

func (f *frame) Finish(ctx context.Context, commit, chain bool) error {
	if !f.mayFinish {
		return problem.New(problem.WrongState, "invalid transaction termination").WithState("2D000")
	}
	if err := f.block.Restart(ctx, commit, chain); err != nil {
		return err
	}
	return f.refresh()
}

func (f *frame) Reserve(bytes int) error {
	if limit := f.base.RowLimit(); bytes > 0 && *f.bytes+bytes > limit {
		return problem.New(problem.OutOfMemory, "the variables of a routine and its callers can take at most %s", size.Bytes(limit))
	}
	*f.bytes += bytes
	return nil
}

func (f *frame) Context() string {
	var b strings.Builder
	for ; f != nil && b.Len() < maxContextBytes; f = f.parent {
		if f.activation != nil {
			b.WriteString(f.activation.Where() + "\n")
		}
	}
	return strings.TrimSuffix(b.String(), "\n")
}

func (f *frame) Notice(n call.Notice) {
	if !f.failsTrial() {
		f.call.Notice(n)
	}
}

func (f *frame) Style() pgvalue.Style { return f.call.Local.Settings.Style() }

func (f *frame) Cursors() *cursor.Set {
	if f.failsTrial() {
		return new(cursor.Set)
	}
	return &f.call.Local.Cursors
}

func (f *frame) ChecksAsserts() bool { return f.call.Local.Settings.ChecksAsserts() }
