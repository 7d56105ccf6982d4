package backup

import (
	"bytes"
	"cmp"
	"context"
	"crypto/sha256"
	"encoding/hex"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/filestore"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
	"kalamlog.dev/kalam/materializer/storage"
)

// session is one backup under way.
type session struct {
	options   *Options
	about     wire.Backup
	view      *materializer.View
	groups    log.GroupSet                  // those that are read from view
	replicas  map[log.GroupID]log.ReplicaID // see checkReplicas
	elsewhere map[string]*share             // the parts that other nodes send
	shared    bool                          // it is a share of another node's backup
	runs      map[string]log.Run
	states    map[string]log.GroupID
	files     map[string]manifest.File
	sending   sync.RWMutex // held for reading while a part is sent: the view must not be closed then
	ended     chan struct{}
	once      sync.Once
	closed    error
	release   []func() error // from the last on

	users int       // guarded by Server.mu
	used  time.Time // likewise: when there last was one
}

// The names of parts. A data file's is its path.
const (
	statePart = "state" // of the first Raft group
	logFolder = "log"
)

// statePartOf names the state of a group: state, state-2, state-3.
func statePartOf(group log.GroupID) string {
	if group == 1 {
		return statePart
	}
	return statePart + "-" + strconv.FormatUint(uint64(group), 10)
}

// isState reports whether a part is the state of a group.
func isState(name string) bool { return name == statePart || strings.HasPrefix(name, statePart+"-") }

// newSession pins those of the groups that this node serves at one position. What could be deleted is
// held first, so the view speaks of nothing that is gone.
func newSession(ctx context.Context, o *Options, id string, groups log.GroupSet, allowStale bool) (*session, error) {
	s := &session{
		options: o, runs: map[string]log.Run{}, states: map[string]log.GroupID{}, files: map[string]manifest.File{}, used: o.Clock.Now(), ended: make(chan struct{}),
		groups: groups, replicas: replicasOf(o.Log), elsewhere: map[string]*share{},
		about: wire.Backup{
			ID: id, Cluster: o.Cluster, Node: uint64(o.Node), Version: o.Version,
		},
	}
	for _, l := range o.Log.Leaders() {
		s.about.Term = max(s.about.Term, l.Term)
	}
	segments := o.Log.Hold()
	s.release = append(s.release, func() error { segments(); return nil }, o.Store.Hold())
	if err := s.pin(ctx, allowStale); err != nil {
		return nil, errors.Join(err, s.end())
	}
	return s, nil
}

func (s *session) pin(ctx context.Context, allowStale bool) (err error) {
	if s.view, s.about.Stale, err = consistentView(ctx, s.options.State, allowStale); err != nil {
		return err
	}
	s.release = append(s.release, s.view.Close)
	s.groups &= s.view.Served()
	s.about.Position = s.view.Position().String()
	s.about.FeatureVersion = uint32(s.view.FeatureVersion())
	if c := s.view.Catalog(); c.Groups() > 1 {
		s.about.Groups, s.about.AddedGroups = c.Groups(), len(c.AddedGroups())
	}
	// a view may be ahead of what the log shows to readers, for a moment
	if err := s.options.Log.Wait(ctx, s.view.Position()); err != nil {
		return fmt.Errorf("wait for the view's position: %w", err)
	}
	for _, t := range s.view.Catalog().StoredTables() {
		if err := s.addLog(t); err != nil {
			return err
		}
	}
	for group := range s.groups.All() {
		name := statePartOf(group)
		s.states[name] = group
		s.about.Parts = append(s.about.Parts, wire.BackupPart{Name: name})
	}
	return s.addFiles()
}

// addLog adds the changes of a table that are in the log.
func (s *session) addLog(t *catalog.Table) error {
	for _, id := range t.LogPartitions() {
		if !s.groups.Has(s.view.Catalog().GroupOf(id)) {
			continue
		}
		start, err := s.view.Start(id)
		if err != nil {
			return err
		}
		end, err := s.view.Physical().End(id)
		if err != nil {
			return err
		}
		runs, err := s.options.Log.Runs(id, start.Offset, end)
		if err != nil {
			return fmt.Errorf("list the log of %s: %w", t.QualifiedName(), err)
		}
		for _, r := range runs {
			name := runName(r)
			s.runs[name] = r
			s.about.Parts = append(s.about.Parts, wire.BackupPart{Name: name, Bytes: r.Bytes})
		}
	}
	return nil
}

// runName is log/<table>/<partition>/<from>-<to>. Whatever has that name in one cluster is the
// same.
func runName(r log.Run) string {
	return fmt.Sprintf("%s/%d/%d/%020d-%020d", logFolder, r.Partition.Table, r.Partition.ID, r.From, r.To)
}

// end releases what the session holds, once nothing of it is being sent; what is, breaks off. It is
// idempotent, and does nothing if s is nil.
func (s *session) end() error {
	if s == nil {
		return nil
	}
	s.once.Do(func() {
		close(s.ended)
		s.sending.Lock()
		defer s.sending.Unlock()
		var errs []error
		for _, release := range slices.Backward(s.release) {
			errs = append(errs, release())
		}
		s.closed = errors.Join(errs...)
	})
	return s.closed
}

// Part is a part about to be sent.
type Part struct {
	Name string

	server  *Server
	session *session
}

// Part returns a part of a backup under way. The caller closes it. If the part is a data file that
// cannot be fetched, see repairAndAbandon.
func (b *Server) Part(ctx context.Context, id, name string) (*Part, error) {
	s, err := b.use(id)
	if err != nil {
		return nil, err
	}
	p := &Part{Name: name, server: b, session: s}
	if err := s.checkReplicas(); err != nil {
		p.Close()
		return nil, b.lose(s, errAbandoned(id, err))
	}
	if err := p.find(ctx); err != nil {
		p.Close()
		return nil, err
	}
	return p, nil
}

func (p *Part) find(ctx context.Context) error {
	if f, ok := p.session.files[p.Name]; ok {
		if p.session.options.Ensure == nil {
			return nil
		}
		err := p.session.options.Ensure(ctx, []manifest.File{f})
		if err != nil && ctx.Err() == nil {
			return cmp.Or(p.repairAndAbandon(ctx), err)
		}
		return err
	}
	_, run := p.session.runs[p.Name]
	if _, state := p.session.states[p.Name]; !run && !state && p.session.elsewhere[p.Name] == nil {
		return problem.New(problem.NotFound, "the backup has no part %s", strconv.Quote(p.Name))
	}
	return nil
}

// Close says that the part is no longer needed.
func (p *Part) Close() { p.server.leave(p.session) }

// Send writes all of the part to w and returns its SHA-256, hexadecimal. It ends early with an
// error if ctx or the backup ends. For a missing or damaged data file, see repairAndAbandon. The
// caller compares the checksum.
func (p *Part) Send(ctx context.Context, w io.Writer) (sum string, err error) {
	h := sha256.New()
	err = p.send(ctx, io.MultiWriter(w, h))
	switch err = cmp.Or(p.session.checkReplicas(), err); {
	case errors.Is(err, errRegrouped):
		return "", p.server.lose(p.session, errAbandoned(p.session.about.ID, err))
	case errors.Is(err, storage.ErrStale):
		return "", p.server.lose(p.session, errLost(p.session.about.ID))
	}
	if f, ok := p.session.files[p.Name]; ok {
		damaged := err == nil && !bytes.Equal(h.Sum(nil), f.Checksum)
		if damaged || errors.Is(err, fs.ErrNotExist) || errors.Is(err, filestore.ErrChecksum) {
			err = cmp.Or(p.repairAndAbandon(ctx), err)
		}
	}
	if err != nil {
		return "", err
	}
	return hex.EncodeToString(h.Sum(nil)), nil
}

func (p *Part) send(ctx context.Context, w io.Writer) error {
	s := p.session
	s.sending.RLock()
	defer s.sending.RUnlock()
	select {
	case <-s.ended:
		return errUnknown(s.about.ID)
	default:
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	defer context.AfterFunc(p.server.life, cancel)()
	stop := make(chan struct{})
	defer context.AfterFunc(ctx, func() { close(stop) })()
	out := &stoppable{w: w, ctx: ctx, ended: s.ended}
	if from := s.elsewhere[p.Name]; from != nil {
		return p.server.sendShared(ctx, out, from, p.Name)
	}
	if r, ok := s.runs[p.Name]; ok {
		return s.options.Log.SaveRun(out, r, stop)
	}
	if f, ok := s.files[p.Name]; ok {
		return s.sendFile(out, f.Path, f.Checksum)
	}
	return s.view.Save(s.states[p.Name], out, stop)
}

func (s *session) sendFile(w io.Writer, path string, checksum []byte) error {
	r, err := s.options.Store.Open(path)
	if errors.Is(err, fs.ErrNotExist) && problem.As(err) == nil {
		return problem.New(problem.Internal, "data file %s is missing on the server", path).
			WithHint(manifest.RepairHint).Because(err)
	}
	if err != nil {
		return err
	}
	defer r.Close()
	sum := sha256.New()
	_, err = io.Copy(io.MultiWriter(w, sum), io.NewSectionReader(r, 0, r.Size()))
	if !bytes.Equal(sum.Sum(nil), checksum) { // the client rejects the part
		objstore.Distrust(r)
	}
	return err
}

// stoppable is a writer that ends with the request and with the backup.
type stoppable struct {
	w     io.Writer
	ctx   context.Context
	ended chan struct{}
}

func (s *stoppable) Write(p []byte) (int, error) {
	select {
	case <-s.ended:
		return 0, errors.New("the backup has ended")
	case <-s.ctx.Done():
		return 0, context.Cause(s.ctx)
	default:
	}
	return s.w.Write(p)
}

const (
	// viewAttempts and viewPause bound the wait for a position at which the Raft groups agree.
	viewAttempts = 1000
	viewPause    = 5 * time.Millisecond
	// copyAttempts of those also wait for the copies of definitions, which interrupted DDL may
	// never write. A restore corrects that.
	copyAttempts = 100
)

// consistentView opens a view in which no served Raft group depends on an entry that another one lacks. If
// there is none and allowStale is set, it accepts unmet fences and reports the view as stale.
func consistentView(ctx context.Context, state manifest.Viewer, allowStale bool) (_ *materializer.View, stale bool, _ error) {
	for attempt := 1; ; attempt++ {
		v, err := state.View()
		if err != nil {
			return nil, false, fmt.Errorf("open view: %w", err)
		}
		unmet, err := v.UnmetFences()
		unmet = slices.DeleteFunc(unmet, func(f catalog.Fence) bool { return !v.Catalog().Served().Has(f.Needs.Group) })
		lagging := slices.ContainsFunc(v.LaggingTables(), func(t catalog.LaggingTable) bool { return v.Serves(t.Table.ID) })
		last, catalogLags := attempt == viewAttempts, len(v.NewerCopies()) > 0
		copied := attempt > copyAttempts || !lagging && len(v.PendingDrops()) == 0
		if err == nil && !catalogLags && copied && (len(unmet) == 0 || last && allowStale) {
			return v, len(unmet) > 0, nil
		}
		switch err = errors.Join(err, v.Close()); {
		case err != nil:
			return nil, false, err
		case last && catalogLags:
			return nil, false, problem.New(problem.Overloaded, "this node cannot take a consistent backup, because its catalog is behind its tables").
				WithHint("ask another node; if this is the only survivor, stop it, copy its data directory, and run kalam cluster recover")
		case last:
			return nil, false, problem.New(problem.Overloaded, "this node cannot take a consistent backup, because it lags in Raft group %d", unmet[0].Needs.Group).
				WithHint("retry, or ask another node")
		case !clock.Sleep(ctx, viewPause):
			return nil, false, context.Cause(ctx)
		}
	}
}

// neededFiles returns the data files of a table. A dropped table needs none, although its manifest
// remains until the leader removes it.
func neededFiles(v *materializer.View, t log.TableID) ([]manifest.File, error) {
	if v.Catalog().WasDropped(t) {
		return nil, nil
	}
	return manifest.Objects(v, t)
}

// filesOf returns the data files that the tables of some groups need. v must serve those.
func filesOf(v *materializer.View, groups log.GroupSet) (all []manifest.File, _ error) {
	tables, err := manifest.ServedTables(v)
	for _, t := range tables {
		if !groups.Has(v.Catalog().GroupOf(log.Partition{Table: t})) {
			continue
		}
		files, err := neededFiles(v, t)
		if err != nil {
			return nil, err
		}
		all = append(all, files...)
	}
	return all, err
}

func partOf(f manifest.File) wire.BackupPart {
	return wire.BackupPart{Name: f.Path, Bytes: f.Bytes, Sha256: hex.EncodeToString(f.Checksum)}
}

// addFiles adds the data files of the session's groups.
func (s *session) addFiles() error {
	files, err := filesOf(s.view, s.groups)
	for _, f := range files {
		s.files[f.Path] = f
		s.about.Parts = append(s.about.Parts, partOf(f))
	}
	return err
}

// repairAndAbandon handles a missing or damaged data file. If the file is repaired or no table needs it
// any longer, the backup ends with NotFound, so that the client begins one with the current files.
func (p *Part) repairAndAbandon(ctx context.Context) error {
	needed, err := p.isNeeded()
	if err != nil || needed && p.server.o.Repair == nil {
		return err
	}
	if needed {
		if err := p.server.o.Repair(ctx, p.session.files[p.Name]); err != nil {
			return err
		}
	}
	if err := p.server.End(p.session.about.ID); err != nil {
		return err
	}
	return problem.New(problem.NotFound, "the backup was abandoned: data file %s was missing or damaged, and has since been dropped or replaced", p.Name).
		WithHint("begin another backup")
}

func (p *Part) isNeeded() (bool, error) {
	v, err := p.server.o.State.View()
	if err != nil {
		return false, err
	}
	defer v.Close()
	table, _ := manifest.ParsePath(p.Name)
	files, err := neededFiles(v, table)
	return slices.ContainsFunc(files, func(f manifest.File) bool { return f.Path == p.Name }), err
}
