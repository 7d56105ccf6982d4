package kafka

import (
	"fmt"

	"kalamlog.dev/kalam/materializer"
)

// warnOfSharedNames logs the topics that have the name of a table. Older releases allowed them.
func (s *Server) warnOfSharedNames() {
	catalog := s.o.Materializer.Catalog()
	for _, m := range catalog.Tables() {
		if m.Topic == nil || isHidden(m) || !contested(catalog, m) || m.Topic.Found && s.neverWritten(m) {
			continue
		}
		s.o.Logger.Warn("kafka: a topic has the name of a table, so records sent to that name may not reach the table",
			"name", m.Name, "hint", fmt.Sprintf("rename or drop the topic: ALTER TABLE %s.%q RENAME TO ...", materializer.TopicNamespace, m.Name))
	}
}
