package schemaregistry

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"sync"
	"sync/atomic"
	"time"

	lru "github.com/hashicorp/golang-lru/v2"

	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
)

// Barrier waits until everything acknowledged so far is applied on this node: *log.Log.
type Barrier interface {
	BarrierOf(ctx context.Context, s log.GroupSet) (log.Position, error)
}

// Options are what a Registry works with. All but Clock are required.
type Options struct {
	Materializer *materializer.Materializer
	Writer       *materializer.Writer
	Log          Barrier
	Clock        clock.Clock // default the system's
}

// Registry is the schema registry of a node. What it keeps is the same on all nodes. Safe for
// concurrent use.
type Registry struct {
	o        Options
	newest   atomic.Pointer[registryView]
	decoders *lru.Cache[decoderKey, *decoder]
	writers  *lru.Cache[writerKey, *RecordWriter]
	made     sync.Map // by subject the *catalog.Table whose versions are registered
}

// cached is how many schemas are kept ready, to read and to write.
const cached = 1000

// New returns a Registry.
func New(o Options) (*Registry, error) {
	if o.Materializer == nil || o.Writer == nil || o.Log == nil {
		return nil, errors.New("schemaregistry: Options.Materializer, Writer and Log are required")
	}
	o.Clock = cmp.Or[clock.Clock](o.Clock, clock.System{})
	decoders, err := lru.New[decoderKey, *decoder](cached)
	if err != nil {
		return nil, fmt.Errorf("make cache: %w", err)
	}
	writers, err := lru.New[writerKey, *RecordWriter](cached)
	if err != nil {
		return nil, fmt.Errorf("make cache: %w", err)
	}
	return &Registry{o: o, decoders: decoders, writers: writers}, nil
}

// catchUpTimeout bounds how long a node that is behind waits before it says that something is not
// there, and writeTimeout how long a change may take.
const (
	catchUpTimeout = 2 * time.Second
	writeTimeout   = 10 * time.Second
)

// catchUp returns a view that includes everything registered through any node before the call.
func (r *Registry) catchUp(ctx context.Context) (*registryView, error) {
	ctx, cancel := context.WithTimeout(ctx, catchUpTimeout)
	defer cancel()
	if _, err := r.o.Log.BarrierOf(ctx, log.CatalogGroup); err != nil {
		return nil, fmt.Errorf("catch up with the schema registry: %w", err)
	}
	return r.view()
}

// viewWith returns the current view. If that lacks what has looks for, which may have been
// registered through another node, it catches up first.
func (r *Registry) viewWith(ctx context.Context, has func(*registryView) bool) (*registryView, error) {
	if p, err := r.view(); err != nil || has(p) {
		return p, err
	}
	return r.catchUp(ctx)
}
