package dump

import (
	"strings"

	"kalamlog.dev/kalam/internal/sql/sqlquote"
)

func (s *Script) enums() {
	for _, e := range s.Catalog.Enums() {
		labels := make([]string, len(e.Labels))
		for i, label := range e.Labels {
			labels[i] = sqlquote.String(label)
		}
		s.addf("CREATE TYPE %s AS ENUM (%s)", e.SQL(), strings.Join(labels, ", "))
	}
}
