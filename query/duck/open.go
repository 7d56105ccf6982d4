package duck

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"slices"

	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/query/call/restart"
)

// opening is a read for which Open is preparing a Snapshot.
type opening struct {
	*Mirrors
	Read
	tables  []*catalog.Table // sorted by id
	mirrors []*mirror        // mirrors of tables, in the same order
	// conn is the connection to read with. Open waits for it before it takes any lock, because
	// other reads may keep their connections for long.
	conn *Conn
}

// Open brings the mirrors of the tables up to date and begins a transaction over them. The error is
// restart.ErrCatalogChanged if the read must be planned again.
//
// The snapshot shows everything that was written before the call. Reads wait for each other only if
// a mirror has to be moved: then one read moves it, and the others wait and use it.
func (m *Mirrors) Open(ctx context.Context, r Read) (*Snapshot, error) {
	for _, t := range r.Tables {
		if err := m.state.Readiness().AwaitRedefinition(ctx, t.ID); err != nil {
			return nil, err
		}
	}
	pass, err := m.db.admit(ctx, &r)
	if err != nil {
		return nil, err
	}
	s, err := m.openAdmitted(ctx, r)
	if err != nil {
		pass.Leave()
		return nil, err
	}
	s.pass = pass
	return s, nil
}

func (m *Mirrors) openAdmitted(ctx context.Context, r Read) (*Snapshot, error) {
	o := &opening{Mirrors: m, Read: r}
	o.tables = slices.SortedFunc(slices.Values(r.Tables), func(a, b *catalog.Table) int { return cmp.Compare(a.ID, b.ID) })
	o.tables = slices.Compact(o.tables)
	for _, t := range o.tables {
		o.mirrors = append(o.mirrors, m.mirror(t.ID))
	}
	var err error
	if o.conn, err = m.db.Conn(ctx); err != nil {
		return nil, err
	}
	s, err := o.open(ctx)
	if err != nil {
		m.db.Release(o.conn)
		return nil, err
	}
	if err := o.finish(ctx, s); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// finish moves the read to a cell if it has a quota, tells it the time, and creates what is this
// read's own: the computed tables with the rows that its caller sees, and the views of the past.
func (o *opening) finish(ctx context.Context, s *Snapshot) error {
	if o.Quota != (Quota{}) {
		if err := o.confine(ctx, s); err != nil {
			return err
		}
	}
	if o.Now != nil {
		if err := o.conn.setNow(ctx, *o.Now); err != nil {
			return fmt.Errorf("set time: %w", err)
		}
	}
	if err := o.showOwn(ctx); err != nil {
		return err
	}
	if err := o.showHosted(ctx, s); err != nil {
		return err
	}
	if err := o.showPrivate(ctx); err != nil {
		return err
	}
	return o.showPast(ctx, s)
}

func (o *opening) showOwn(ctx context.Context) error {
	if len(o.Own) == 0 {
		return nil
	}
	v, err := o.view()
	if err != nil {
		return err
	}
	defer v.Close()
	for _, c := range o.Own {
		if c.Hosted != nil {
			continue
		}
		if err := c.fillFor(ctx, o.conn, cmp.Or(o.private, v.Catalog()), o.Caller); err != nil {
			return fmt.Errorf("fill %s.%s: %w", c.Namespace, c.Name, err)
		}
	}
	return nil
}

func (o *opening) open(ctx context.Context) (*Snapshot, error) {
	if err := o.registerEnums(o.conn); err != nil {
		return nil, err
	}
	if err := o.conn.SetCaller(&o.Caller); err != nil {
		return nil, fmt.Errorf("set user: %w", err)
	}
	v, err := o.view()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	if s, err := o.join(ctx, v, func() {}); s != nil || err != nil {
		return s, err
	}
	turn := o.mirrors[0].turn
	select {
	case turn <- struct{}{}:
	case <-ctx.Done():
		return nil, ctx.Err()
	}
	held := true
	pass := func() {
		if held {
			held = false
			<-turn
		}
	}
	defer pass()
	if s, err := o.join(ctx, v, pass); s != nil || err != nil {
		return s, err
	}
	return o.move(ctx)
}

// view takes a view of the catalog that the read was planned with.
func (o *opening) view() (*materializer.View, error) {
	v, err := o.state.View()
	if err != nil {
		return nil, fmt.Errorf("take view: %w", err)
	}
	if !o.fits(v.Catalog()) || slices.ContainsFunc(o.tables, func(t *catalog.Table) bool { return v.IsRedefining(t.ID) }) {
		return nil, errors.Join(restart.ErrCatalogChanged, v.Close())
	}
	return v, nil
}

// fits reports whether the plan of the read is valid in c. The temporary objects of other sessions can
// change too often for it to be planned again each time.
func (o *opening) fits(c *catalog.Catalog) bool {
	return c.Version() == o.Catalog || c.OnlyTemporarySince(o.Catalog) && !slices.ContainsFunc(o.tables, func(t *catalog.Table) bool {
		now := c.TableByID(t.ID)
		return now == nil || now.Revision != t.Revision
	})
}

// join begins the read if the mirrors show v already, or a newer view if the read has one table.
// Otherwise it returns nil. It calls found before it begins the read.
func (o *opening) join(ctx context.Context, v *materializer.View, found func()) (*Snapshot, error) {
	if err := o.lock(ctx, 1); err != nil {
		return nil, err
	}
	defer o.unlock(1)
	position := v.Position()
	for i, t := range o.tables {
		same, newer, err := o.mirrors[i].compare(v, t)
		if err != nil || !same && !newer || newer && len(o.tables) > 1 {
			return nil, err // the mirrors of several tables may show different newer views
		}
		if newer {
			position = o.mirrors[i].position
		}
	}
	found()
	if err := o.refresh(ctx, v); err != nil {
		return nil, err
	}
	return o.begin(position)
}

// compare reports whether the mirror shows t as of v, or as of a later view. The caller holds the
// lock, at least shared.
func (m *mirror) compare(v *materializer.View, t *catalog.Table) (same, newer bool, err error) {
	if m.table == nil || len(m.table.Versions) != len(t.Versions) || m.worthLocating() {
		return false, false, nil
	}
	same = true
	for p := range t.Partitions {
		end, err := v.End(log.Partition{Table: t.ID, ID: log.PartitionID(p)})
		if err != nil {
			return false, false, fmt.Errorf("read end of %s: %w", t.QualifiedName(), err)
		}
		mine := m.ends[log.PartitionID(p)]
		if mine < end {
			return false, false, nil
		}
		same = same && mine == end
	}
	if t.ID < catalog.FirstUserTable {
		return same, !same, nil
	}
	flush, err := manifest.Version(v, t.ID)
	if err != nil || m.manifest.Flush < flush {
		return false, false, err
	}
	same = same && m.manifest.Flush == flush
	return same, !same, nil
}

// move brings the mirrors to the newest view and begins the read there.
func (o *opening) move(ctx context.Context) (*Snapshot, error) {
	if err := o.lock(ctx, alone); err != nil {
		return nil, err
	}
	defer o.unlock(alone)
	// Retention may remove a change from the log after the view was taken and before the change is
	// read. A later view has it in a data file.
	for attempt := 1; ; attempt++ {
		s, err := o.moveNow(ctx)
		if attempt == openAttempts || !problem.Is(err, problem.Trimmed) {
			return s, err
		}
	}
}

// openAttempts is how often Open takes a new view because retention has removed changes from the
// log.
const openAttempts = 10

func (o *opening) moveNow(ctx context.Context) (*Snapshot, error) {
	v, err := o.view()
	if err != nil {
		return nil, err
	}
	defer v.Close()
	if err := o.refresh(ctx, v); err != nil {
		return nil, err
	}
	for i, t := range o.tables {
		if t.ID < catalog.FirstUserTable {
			err = o.mirrors[i].reload(ctx, o.Mirrors, v, t)
		} else {
			err = o.mirrors[i].advance(ctx, o.Mirrors, v, t, o.Text)
		}
		if err != nil {
			return nil, err
		}
	}
	return o.begin(v.Position())
}

// lock acquires the mirrors' locks with a weight: 1 to hold them shared, alone to hold them
// exclusively.
func (o *opening) lock(ctx context.Context, weight int64) error {
	for i, mir := range o.mirrors {
		if err := mir.lock.Acquire(ctx, weight); err != nil {
			for _, held := range o.mirrors[:i] {
				held.lock.Release(weight)
			}
			return err
		}
	}
	return nil
}

func (o *opening) unlock(weight int64) {
	for _, mir := range o.mirrors {
		mir.lock.Release(weight)
	}
}

// refresh removes the mirrors of dropped tables and brings the computed tables up to date.
func (o *opening) refresh(ctx context.Context, v *materializer.View) error {
	if err := o.prune(ctx, v.Catalog()); err != nil {
		return err
	}
	for _, c := range o.Computed {
		if err := c.refresh(ctx, o.db, v.Catalog()); err != nil {
			return err
		}
	}
	return nil
}

// begin begins the connection's transaction and records what the mirrors show. The caller holds
// their locks.
func (o *opening) begin(position log.Position) (*Snapshot, error) {
	number := o.db.dead.begin()
	if err := o.conn.Begin(); err != nil {
		o.db.dead.end(number)
		return nil, fmt.Errorf("begin read: %w", err)
	}
	s := &Snapshot{Conn: o.conn, Position: position, db: o.db, number: number, mirrorSnapshots: make([]mirrorSnapshot, len(o.mirrors))}
	for i, mir := range o.mirrors {
		mir.reads.Add(1)
		s.mirrorSnapshots[i] = mirrorSnapshot{step: step{Mirrors: o.Mirrors, next: mir.state}, checked: mir.checked}
	}
	return s, nil
}
