package backup

import (
	"cmp"
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cluster/holders"
	"kalamlog.dev/kalam/internal/net/peer"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/manifest"
	"kalamlog.dev/kalam/materializer/objstore"
)

// Store provides the data files: *filestore.Store.
type Store interface {
	Open(path string) (objstore.Reader, error)
	Hold() (release func() error)
}

// Options configures a Server.
type Options struct {
	Log    *log.Log        // required
	State  manifest.Viewer // required
	Store  Store           // required: data files
	Ensure func(ctx context.Context, files []manifest.File) error
	// Repair restores or replaces a missing or damaged data file. It may be nil.
	Repair  func(context.Context, manifest.File) error
	Net     *peer.Net     // nil: the node is alone
	Clock   clock.Clock   // default the machine's
	Logger  *slog.Logger  // default discards
	Idle    time.Duration // after which a backup that nobody fetches is given up, default 15 min
	Cluster string        // id
	Node    log.NodeID
	Version string // of the program
}

// Server lets clients fetch backups of this node. While they do, it keeps what the backup consists
// of from being deleted: a view of the state, segments and data files. Safe for concurrent use.
type Server struct {
	o     Options
	peers *holders.Peers
	life  context.Context // ends with Close; kept because parts are sent from many requests
	stop  context.CancelFunc
	owned sync.WaitGroup

	mu   sync.Mutex
	open map[string]*session
	lost map[string]error // why backups were given up while they were read; bounded by maxLost
}

// maxOpen bounds the backups at one time: each keeps old versions of rows, and files, on disk.
const maxOpen = 4

// NewServer returns a Server. Close it before the log.
func NewServer(o Options) *Server {
	o.Clock = cmp.Or[clock.Clock](o.Clock, clock.System{})
	o.Logger = cmp.Or(o.Logger, slog.New(slog.DiscardHandler))
	o.Idle = cmp.Or(o.Idle, 15*time.Minute)
	b := &Server{o: o, peers: holders.New(o.Log, o.Net), open: map[string]*session{}, lost: map[string]error{}}
	b.life, b.stop = context.WithCancel(context.Background())
	b.owned.Go(b.expire)
	holders.Handle(b.peers, callShare, b.serveShare)
	holders.Handle(b.peers, callPart, b.servePart)
	return b
}

// Close ends every backup; parts that are being sent break off. It is idempotent.
func (b *Server) Close() error {
	b.stop()
	b.owned.Wait()
	b.mu.Lock()
	all := b.open
	b.open = nil
	b.mu.Unlock()
	var errs []error
	for _, s := range all {
		errs = append(errs, s.end())
	}
	b.peers.Close()
	return errors.Join(errs...)
}

// Begin starts a backup of everything that any node has acknowledged before the call. If no
// majority answers, the error is Timeout, unless allowStale is set: then the backup has what this
// node has applied, and is marked as stale.
func (b *Server) Begin(ctx context.Context, allowStale bool) (wire.Backup, error) {
	if err := b.room(); err != nil {
		return wire.Backup{}, err
	}
	requested := clock.Micros(b.o.Clock)
	stale, err := b.catchUp(ctx, allowStale)
	if err != nil {
		return wire.Backup{}, err
	}
	c := &cut{server: b, allowStale: allowStale, stale: stale}
	if err := c.take(ctx); err != nil {
		return wire.Backup{}, err
	}
	s := c.join()
	s.about.Created, s.about.Stale = requested, s.about.Stale || stale
	if err := b.keep(s); err != nil {
		return wire.Backup{}, errors.Join(err, s.end())
	}
	b.o.Logger.Info("backup begun", "id", s.about.ID, "position", s.about.Position, "parts", len(s.about.Parts), "stale", s.about.Stale)
	return s.about, nil
}

// Position returns the position that a backup would have if it began now. It also works after Close.
func (b *Server) Position(ctx context.Context) (log.Position, error) {
	if err := b.o.Log.NewCatchUp().Wait(ctx); err != nil || b.o.Log.Groups() == 1 {
		return b.o.Log.Position(), err
	}
	c := &cut{server: b, probe: true}
	err := c.take(ctx)
	return c.at, err
}

func (b *Server) catchUp(ctx context.Context, allowStale bool) (stale bool, err error) {
	err = b.o.Log.NewCatchUp().Wait(ctx)
	switch {
	case !problem.Is(err, problem.Timeout):
		return false, err
	case allowStale:
		return true, nil
	}
	return false, problem.New(problem.Timeout,
		"this node cannot catch up with a majority, so its backup could lack acknowledged writes").
		WithHint("ask another node, or accept that with --stale (stale=true)").Because(err)
}

// room refuses one backup too many.
func (b *Server) room() error {
	b.mu.Lock()
	defer b.mu.Unlock()
	return b.roomLocked()
}

func (b *Server) roomLocked() error {
	if b.open == nil {
		return errClosed()
	}
	begun := 0
	for _, s := range b.open {
		if !s.shared {
			begun++
		}
	}
	if begun >= maxOpen {
		return problem.New(problem.Overloaded, "%d backups are under way already", begun).
			WithHint("wait until one has ended; one that is not fetched any more is given up after %s", b.o.Idle)
	}
	return nil
}

func (b *Server) keep(s *session) error {
	b.mu.Lock()
	defer b.mu.Unlock()
	if err := b.roomLocked(); err != nil && (!s.shared || b.open == nil) { // the node that began it has counted it
		return err
	}
	b.open[s.about.ID] = s
	return nil
}

// Describe returns the description of a backup under way, and keeps the backup from expiring.
func (b *Server) Describe(id string) (wire.Backup, error) {
	s, err := b.use(id)
	if err != nil {
		return wire.Backup{}, err
	}
	b.leave(s)
	return s.about, nil
}

// End releases a backup that is fetched, or that nobody wants any more.
func (b *Server) End(id string) error {
	b.mu.Lock()
	s := b.open[id]
	delete(b.open, id)
	lost := b.lost[id]
	b.mu.Unlock()
	switch {
	case lost != nil:
		return lost
	case s == nil:
		return errUnknown(id)
	}
	b.o.Logger.Info("backup ended", "id", id)
	return s.end()
}

// lose ends a backup that cannot be read any more, and returns why. A reply that has begun cannot
// say so any more: whoever asks for the backup again is told.
func (b *Server) lose(s *session, why error) error {
	b.mu.Lock()
	delete(b.open, s.about.ID)
	if len(b.lost) >= maxLost {
		clear(b.lost)
	}
	b.lost[s.about.ID] = why
	b.mu.Unlock()
	b.o.Logger.Warn("backup given up", "id", s.about.ID, "reason", why)
	if err := s.end(); err != nil {
		b.o.Logger.Error("end backup", "error", err)
	}
	return why
}

// maxLost is how many lost backups are remembered.
const maxLost = 100

// use returns a backup that is not given up before leave.
func (b *Server) use(id string) (*session, error) {
	b.mu.Lock()
	defer b.mu.Unlock()
	if b.open == nil {
		return nil, errClosed()
	}
	s := b.open[id]
	switch {
	case b.lost[id] != nil:
		return nil, b.lost[id]
	case s == nil:
		return nil, errUnknown(id)
	}
	s.users++
	return s, nil
}

func (b *Server) leave(s *session) {
	b.mu.Lock()
	defer b.mu.Unlock()
	s.users--
	s.used = b.o.Clock.Now()
}

func errUnknown(id string) error {
	return problem.New(problem.NotFound, "there is no backup %q: the server was restarted or has abandoned it", id).
		WithHint("begin another one")
}

func errLost(id string) error {
	return problem.New(problem.NotFound, "the backup %q was given up: more rows were replaced while it was read than storage.undo_bytes has room for", id).
		WithHint("raise storage.undo_bytes, or begin another backup when less is written")
}

func errAbandoned(id string, why error) error {
	return problem.New(problem.NotFound, "the backup %q was given up: %v", id, why).WithHint("begin another one")
}

func errClosed() error { return problem.New(problem.ShuttingDown, "the server is shutting down") }

// expire gives up what nobody fetches.
func (b *Server) expire() {
	tick := time.NewTicker(max(b.o.Idle/10, time.Millisecond))
	defer tick.Stop()
	for {
		select {
		case <-b.life.Done():
			return
		case <-tick.C:
		}
		for _, s := range b.expired() {
			b.o.Logger.Warn("backup given up: nothing of it was fetched in a while", "id", s.about.ID)
			if err := s.end(); err != nil {
				b.o.Logger.Error("end backup", "error", err)
			}
		}
	}
}

func (b *Server) expired() (all []*session) {
	b.mu.Lock()
	defer b.mu.Unlock()
	for id, s := range b.open {
		if s.users == 0 && b.o.Clock.Now().Sub(s.used) >= b.o.Idle {
			delete(b.open, id)
			all = append(all, s)
		}
	}
	return all
}
