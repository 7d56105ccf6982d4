// Package tag computes the tags of the positions that live queries send. A tag identifies the query
// whose rows a subscriber has, and grants no access. Clients and system.live_queries store tags, so
// the computation must not change.
package tag

import (
	"math/rand/v2"

	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/archive"
)

// Void matches no query. A subscriber that resumes at a position with this tag gets a reset.
const Void = log.MinTag

// Of returns the tag for a hash. Its last digits are reserved for a Mark.
func Of(sum uint64) log.Tag {
	return Void + markRange*(1+log.Tag(sum)%((log.MaxTag-Void)/markRange))
}

// Bookmarked returns the tag of a replay's position, which covers the query and the bookmark.
func Bookmarked(query log.Tag, b archive.Bookmark) log.Tag {
	return Of(b.Checksum ^ uint64(query))
}

// Mark identifies one generation of a named query whose client acknowledges events. A generation
// lasts from the query's creation or a reset until the next reset. The mark is stored with the
// query, and forms the last six digits of the tags that the subscriber receives. Zero means no
// mark. Positions carry marks only outside the server.
type Mark uint32

const (
	markRange = 1_000_000
	// VoidMark belongs to no generation.
	VoidMark Mark = markRange - 1
)

// NewMark returns a random mark, so that the queries of different users have different marks.
func NewMark() Mark { return Mark(rand.Uint32()).Next() } //nolint:gosec // a mark grants nothing

// Next returns the mark of the generation after m.
func (m Mark) Next() Mark { return m%(VoidMark-1) + 1 }

// CutMark returns p without its mark, and the mark.
func CutMark(p log.Position) (log.Position, Mark) {
	m := p.Tag() % markRange
	return p.WithTag(p.Tag() - m), Mark(m)
}

// On returns p with the mark m, if p is a position of a query.
func (m Mark) On(p log.Position) log.Position {
	if p.Tag() <= Void {
		return p
	}
	return p.WithTag(p.Tag() + log.Tag(m))
}
