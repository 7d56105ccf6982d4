package rowapi

import (
	"context"
	"fmt"
	"strconv"

	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/query"
	"kalamlog.dev/kalam/service/ingest"
	"kalamlog.dev/kalam/service/ingest/rowjson"
)

// appendWriteReply appends the JSON form of writeReplyOf(result), with the given position. It handles
// nearly all responses, because encoding/json would take longer than reading a small body.
func appendWriteReply(dst []byte, result *ingest.Result, position log.Position) []byte {
	dst = strconv.AppendInt(append(dst, `{"row_count":`...), result.Rows, 10)
	dst = jsonscan.AppendString(append(dst, `,"position":`...), position.String())
	dst = append(dst, `,"offsets":{`...)
	for i, o := range result.Offsets {
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = strconv.AppendInt(append(dst, '"'), int64(o.Partition), 10)
		dst = strconv.AppendUint(append(dst, `":{"first":`...), o.First, 10)
		dst = append(strconv.AppendUint(append(dst, `,"last":`...), o.Last, 10), '}')
	}
	dst = strconv.AppendInt(append(dst, `},"batches":`...), int64(result.Batches), 10)
	if result.Rejected > 0 {
		dst = strconv.AppendInt(append(dst, `,"rejected":`...), result.Rejected, 10)
	}
	if len(result.RejectedRows) > 0 {
		dst = append(append(dst, `,"rejected_rows":`...), response.Encode(result.RejectedRows)...)
	}
	if len(result.Warnings) > 0 {
		dst = append(append(dst, `,"warnings":`...), response.Encode(result.Warnings)...)
	}
	return append(dst, '}')
}

// writeReplyOf converts result to its wire format.
func writeReplyOf(result *ingest.Result) wire.WriteReply {
	offsets := make(map[string]wire.OffsetRange, len(result.Offsets))
	for _, o := range result.Offsets {
		offsets[strconv.Itoa(int(o.Partition))] = wire.OffsetRange{First: o.First, Last: o.Last}
	}
	w := wire.WriteReply{RowCount: result.Rows, Offsets: offsets, Batches: result.Batches, Rejected: result.Rejected, RejectedRows: result.RejectedRows}
	w.Warnings = result.Warnings
	if !result.Position.IsZero() {
		w.Position = result.Position.String()
	}
	return w
}

// writtenETag returns the ETag of the written row, or "" unless exactly one row was written.
func writtenETag(result *ingest.Result) string {
	if result.Rows != 1 || len(result.Offsets) == 0 {
		return ""
	}
	return etagOf(log.Offset(result.Offsets[0].First))
}

// resumeHint tells the client how to continue after a body was only partly stored.
func resumeHint(result *ingest.Result) string {
	switch {
	case result.Unknown:
		return fmt.Sprintf("whether rows after the first %d were stored is unknown: send the whole body again with the same Idempotency-Key", result.Rows)
	case result.Rows > 0:
		return fmt.Sprintf("the first %d rows are stored: send the rest, or the whole body again with the same Idempotency-Key", result.Rows)
	}
	return ""
}

// returnsGenerated reports whether the response to a row write includes generated values.
func returnsGenerated(d *rowjson.Drafter) bool {
	return (d.Mode == rowjson.Insert || d.Mode == rowjson.Upsert) && query.Generates(d.Table)
}

// generatedMembers returns the members of a wire.WriteReply that hold the generated values, each
// after a comma. The write has succeeded, so a failure only adds a warning to its result.
func (s *Handler) generatedMembers(ctx context.Context, in *ingest.Loader) []byte {
	if len(in.Result.First) == 0 {
		return nil
	}
	g, err := s.Engine.Generated(ctx, in.Drafter.Table.ID, in.Result.First)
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
			dst = append(datum.AppendJSON(append(jsonscan.AppendString(dst, g.Columns[i].Name), ':'), v), ',')
		}
		dst = append(dst[:len(dst)-1], "},"...)
	}
	columns := make([]wire.Column, len(g.Columns))
	for i, c := range g.Columns {
		columns[i] = wire.Column{Name: c.Name, Type: datum.WireName(c.Type.String())}
	}
	return append(append(dst[:len(dst)-1], `],"generated_columns":`...), response.Encode(columns)...)
}
