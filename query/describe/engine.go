package describe

import (
	"log/slog"

	"kalamlog.dev/kalam/internal/admission"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/sequence"
	"kalamlog.dev/kalam/query/call/cache"
	"kalamlog.dev/kalam/query/read"
	"kalamlog.dev/kalam/query/session/activity"
)

// Engine answers SHOW and DESCRIBE. It is safe for concurrent use.
type Engine struct {
	Sequences    *sequence.Service
	Log          *log.Log
	Materializer *materializer.Materializer
	Reads        *read.Engine // counts rows
}

// System is the source of the tables in the schemas system and information_schema.
type System struct {
	Log           *log.Log
	Materializer  *materializer.Materializer
	Clock         clock.Clock
	Logger        *slog.Logger
	Sessions      *cache.Sessions
	Activity      *activity.Tracker
	Settings      []Setting
	Storages      func() []Storage      // called for each query of them; nil: there are none
	Subscriptions func() []Subscription // likewise
	Caches        func(*catalog.Catalog) []Cache
	Admission     *admission.Monitor // may be nil
}
