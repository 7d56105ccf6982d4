package http

import (
	"fmt"
	"strconv"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/log"
	"kalamlog.dev/kalam/service/ingest"
)

// appendWriteReply appends the JSON form of writeReplyOf(result), with the given position. It handles
// nearly all responses, because encoding/json would take longer than reading a small body.
func appendWriteReply(dst []byte, result *ingest.Result, position log.Position) []byte {
	dst = strconv.AppendInt(append(dst, `{"row_count":`...), result.Rows, 10)
	dst = appendString(append(dst, `,"position":`...), position.String())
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
		dst = append(append(dst, `,"rejected_rows":`...), encode(result.RejectedRows)...)
	}
	if len(result.Warnings) > 0 {
		dst = append(append(dst, `,"warnings":`...), encode(result.Warnings)...)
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
