package kafka

import (
	"fmt"

	"kalamlog.dev/kalam/materializer/catalog"
)

// warnOfSharedNames logs the topics that have the name of a table. Older releases allowed them.
func (s *Server) warnOfSharedNames() {
	cat := s.o.Materializer.Catalog()
	for _, m := range cat.Tables() {
		if m.Topic == nil || isHidden(m) || !contested(cat, m) || m.Topic.Found && s.neverWritten(m) {
			continue
		}
		s.o.Logger.Warn("kafka: a topic has the name of a table, so records sent to that name may not reach the table",
			"name", m.Name, "hint", fmt.Sprintf("rename or drop the topic: ALTER TABLE %s.%q RENAME TO ...", catalog.TopicNamespace, m.Name))
	}
}
