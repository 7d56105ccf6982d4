package duck

import (
	"cmp"
	"context"
	"fmt"
	"iter"
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/materializer/row"
)

// Rewind makes Show start from the rows that a table had at earlier ends. undo yields the rows that have
// been replaced since then. Its deletions are ignored.
func (s *Snapshot) Rewind(ctx context.Context, t *catalog.Table, ends []log.Offset, undo iter.Seq2[row.Change, error]) error {
	if s.rewound == nil {
		s.rewound = map[log.TableID][]log.Offset{}
	}
	s.rewound[t.ID] = ends
	var failed error
	err := s.storeChanges(ctx, replacedTable(t), t, func(yield func(row.Change) bool) {
		if t.Kind == catalog.Stream {
			return
		}
		for c, err := range undo {
			if failed = cmp.Or(err, ctx.Err()); failed != nil || c.Op != row.Deleted && !yield(c) {
				return
			}
		}
	})
	return cmp.Or(failed, err)
}

// IsRewound reports whether Rewind was called for a table.
func (s *Snapshot) IsRewound(t *catalog.Table) bool { return s.rewound[t.ID] != nil }

func replacedTable(t *catalog.Table) string { return fmt.Sprintf("replaced_%d", t.ID) }

// rewoundRows applies Rewind to source, which has all columns of the present rows.
func (s *Snapshot) rewoundRows(t *catalog.Table, source string) string {
	if !s.IsRewound(t) {
		return source
	}
	var earlier []string
	for i, end := range s.rewound[t.ID] {
		earlier = append(earlier, fmt.Sprintf("_partition = %d AND _offset < %d", i, end))
	}
	columns := FullColumns(t)
	return "(SELECT " + sqlquote.Idents(columns) + " FROM " + source + " p WHERE " + strings.Join(earlier, " OR ") +
		" UNION ALL " + storedRows(t, columns, replacedTable(t)) + ")"
}
