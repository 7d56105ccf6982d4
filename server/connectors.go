package server

import (
	"context"
	"path/filepath"

	"kalamlog.dev/kalam/materializer/catalog"
	"kalamlog.dev/kalam/service/connector"
	"kalamlog.dev/kalam/service/connector/mirror"
	"kalamlog.dev/kalam/service/connector/pgsource"
	"kalamlog.dev/kalam/service/connector/webhook"
)

func (s *Server) startConnectors(context.Context) error {
	node := &connector.Node{
		Log: s.core.log, Materializer: s.core.materializer, Writer: s.core.writer, Engine: s.engine, Clock: s.clock, Logger: s.logger.With("part", "connector"),
		FilesDir: filepath.Join(s.config.Server.Data, "connectors"),
	}
	service := connector.New(node, map[catalog.ObjectKind]connector.Kind{ //nolint:exhaustive // the other objects are not connectors
		catalog.SubscriptionObject: pgsource.Kind{}, catalog.MirrorObject: mirror.Kind{}, catalog.WebhookObject: webhook.Kind{},
	}, s.metrics)
	s.engine.SetConnectors(service.Execute)
	s.stopConnectors = service.Start()
	s.stores.add(func() error {
		s.stopConnectors()
		return nil
	})
	return nil
}
