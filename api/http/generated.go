package http

import (
	"context"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/service/ingest"
	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// returnsGenerated reports whether the response to a row write includes generated values.
func returnsGenerated(d *rowjson.Drafter) bool {
	return (d.Mode == rowjson.Insert || d.Mode == rowjson.Upsert) && query.Generates(d.Table)
}

// generatedMembers returns the members of a wire.WriteReply that hold the generated values, each
// after a comma. The write has succeeded, so a failure only adds a warning to its result.
func (s *Server) generatedMembers(ctx context.Context, in *ingest.Loader) []byte {
	if len(in.Result.First) == 0 {
		return nil
	}
	g, err := s.engine.Generated(ctx, in.Drafter.Table.ID, in.Result.First)
	if err != nil {
		in.Result.Warnings = append(in.Result.Warnings, "the rows are stored, but their generated values can no longer be read")
		return nil
	}
	if len(g.Columns) == 0 {
		return nil
	}
	dst := []byte(`,"generated":[`)
	for _, values := range g.Rows {
		dst = append(dst, '{')
		for i, v := range values {
			dst = append(datum.AppendJSON(append(appendString(dst, g.Columns[i].Name), ':'), v), ',')
		}
		dst = append(dst[:len(dst)-1], "},"...)
	}
	columns := make([]wire.Column, len(g.Columns))
	for i, c := range g.Columns {
		columns[i] = wire.Column{Name: c.Name, Type: datum.WireName(c.Type.String())}
	}
	return append(append(dst[:len(dst)-1], `],"generated_columns":`...), encode(columns)...)
}
