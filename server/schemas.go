package server

import (
	"context"

	"kalamlog.dev/kalam/api/schemaregistry"
)

func (s *Server) openSchemas(context.Context) (err error) {
	s.schemas, err = schemaregistry.New(schemaregistry.Options{
		Clock: s.clock, Log: s.core.log, Materializer: s.core.materializer, Writer: s.core.writer,
	})
	return err
}
