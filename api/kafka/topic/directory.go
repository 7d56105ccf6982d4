package topic

import (
	"context"
	"fmt"
	"log/slog"
	"sync/atomic"

	"kalamlog.dev/kalam/internal/security/identity"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
)

// Directory caches the topics of the newest catalog. It is safe for concurrent use.
type Directory struct {
	catalog func() *catalog.Catalog
	origin  string
	end     func(log.Partition) log.Offset
	newest  atomic.Pointer[Set]
}

// NewDirectory returns a Directory that follows a catalog. See NewSet for origin and end.
func NewDirectory(newest func() *catalog.Catalog, origin string, end func(log.Partition) log.Offset) *Directory {
	return &Directory{catalog: newest, origin: origin, end: end}
}

// Current returns the topics of the newest catalog.
func (d *Directory) Current() *Set {
	catalog := d.catalog()
	before := d.newest.Load()
	if before != nil && before.Version == catalog.Version() {
		return before
	}
	t := before.follow(catalog, d.origin, d.end)
	d.newest.Store(t)
	return t
}

// For returns the topics for the caller in ctx, who needs one of the privileges in a on each.
// INSERT counts as PRODUCE; see View.MayProduce.
func (d *Directory) For(ctx context.Context, a identity.Access) *View {
	caller, _ := identity.FromContext(ctx)
	if a&identity.Produce != 0 {
		a |= identity.Insert
	}
	return &View{d.Current(), d.catalog(), caller, a}
}

// WarnOfSharedNames logs the topics that have the name of a table. Older releases allowed them.
func (d *Directory) WarnOfSharedNames(logger *slog.Logger) {
	cat := d.catalog()
	for _, m := range cat.Tables() {
		if m.Topic == nil || isHidden(m) || !contested(cat, m) || m.Topic.Found && neverWritten(m, d.end) {
			continue
		}
		logger.Warn("kafka: a topic has the name of a table, so records sent to that name may not reach the table",
			"name", m.Name, "hint", fmt.Sprintf("rename or drop the topic: ALTER TABLE %s.%q RENAME TO ...", catalog.TopicNamespace, m.Name))
	}
}
