package sink

import (
	"net/http"
	"strconv"
	"time"

	"kalamlog.dev/kalam/api/http/response"
	"kalamlog.dev/kalam/internal/problem"
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/internal/sql/jsonscan"
	"kalamlog.dev/kalam/internal/system/clock"
	"kalamlog.dev/kalam/query"
)

// jsonSink writes
// {"results":[{"columns":[...],"rows":[[...]],"row_count":n,"position":"..."}],"took_ms":x,...}.
type jsonSink struct {
	out       *response.Writer
	clock     clock.Clock
	limit     int64 // bytes; 0 means no limit
	began     time.Time
	results   int  // number of results started
	open      bool // the last result has not ended
	mark      int  // offset of the open result in out.Buf, if nothing was sent since
	rows      int64
	planCache string
}

func newJSONSink(out *response.Writer, c clock.Clock, limit int64) *jsonSink {
	out.Buf = append(out.Buf, `{"results":[`...)
	return &jsonSink{out: out, clock: c, limit: limit, began: c.Now()}
}

// Begin implements query.Sink.
func (j *jsonSink) Begin(columns []query.Column) error {
	buf := j.out.Buf
	j.mark, j.rows, j.open = len(buf), 0, true
	if j.results++; j.results > 1 {
		buf = append(buf, ',')
	}
	buf = append(buf, `{"columns":[`...)
	for i, c := range columns {
		if i > 0 {
			buf = append(buf, ',')
		}
		buf = append(buf, `{"name":`...)
		buf = jsonscan.AppendString(buf, c.Name)
		buf = append(buf, `,"type":`...)
		buf = jsonscan.AppendString(buf, datum.WireName(c.Type))
		buf = append(buf, '}')
	}
	j.out.Buf = append(buf, `],"rows":[`...)
	return nil
}

// Row implements query.Sink.
func (j *jsonSink) Row(values []datum.Value) error {
	buf := j.out.Buf
	if j.rows++; j.rows > 1 {
		buf = append(buf, ',')
	}
	buf = append(buf, '[')
	for i, v := range values {
		if i > 0 {
			buf = append(buf, ',')
		}
		buf = datum.AppendJSON(buf, v)
	}
	j.out.Buf = append(buf, ']')
	if j.limit > 0 && j.out.Size() > j.limit {
		return problem.New(problem.BodyTooLarge, "the results are larger than limits.result allows for one JSON document, %d bytes", j.limit).
			WithHint("accept %s or %s, which clients read row by row, or ask for fewer rows", mediaNDJSON, mediaArrow)
	}
	return j.out.Spill()
}

// End implements query.Sink.
func (j *jsonSink) End(s query.Summary) error {
	j.open = false
	j.planCache = s.PlanCache
	buf := append(j.out.Buf, `],"row_count":`...)
	buf = strconv.AppendInt(buf, s.RowCount, 10)
	buf = append(buf, `,"position":`...)
	buf = jsonscan.AppendString(buf, s.Position.String())
	if s.Batches > 1 {
		buf = strconv.AppendInt(append(buf, `,"batches":`...), int64(s.Batches), 10)
	}
	if len(s.Params) > 0 {
		buf = append(append(buf, `,"params":`...), response.Encode(s.Params)...)
	}
	if len(s.Warnings) > 0 {
		buf = append(append(buf, `,"warnings":`...), response.Encode(s.Warnings)...)
	}
	j.out.Buf = append(buf, '}')
	return j.out.Spill()
}

func (j *jsonSink) Finish() error {
	j.close("")
	j.out.End(http.StatusOK)
	return nil
}

// close ends the response. member is an additional member, including its leading comma.
func (j *jsonSink) close(member string) {
	buf := append(j.out.Buf, ']')
	buf = append(buf, member...)
	buf = append(buf, `,"took_ms":`...)
	took := j.clock.Now().Sub(j.began)
	buf = strconv.AppendFloat(buf, float64(took.Microseconds())/1000, 'f', 3, 64)
	if j.planCache != "" {
		buf = append(buf, `,"plan_cache":`...)
		buf = jsonscan.AppendString(buf, j.planCache)
	}
	j.out.Buf = append(buf, "}\n"...)
}

// Fail returns the error itself if no statement has completed. Otherwise the response also contains
// the results of the completed statements, which remain in effect. A partly sent result is closed
// and marked incomplete, so that the response is valid JSON.
func (j *jsonSink) Fail(err error) error {
	if !j.out.Started() && (j.results == 0 || j.results == 1 && j.open) {
		return err
	}
	w, status := j.out.Describe(err)
	switch {
	case j.open && !j.out.Started():
		j.out.Buf = j.out.Buf[:j.mark]
	case j.open:
		j.out.Buf = append(j.out.Buf, `],"row_count":`...)
		j.out.Buf = strconv.AppendInt(j.out.Buf, j.rows, 10)
		j.out.Buf = append(j.out.Buf, `,"position":"","incomplete":true}`...)
	}
	j.close(`,"error":` + string(response.Encode(w)))
	j.out.End(status)
	return nil
}

// ndjsonSink writes each row as an object on its own line. An error after the response has started
// is reported in a final line {"error":{...}}.
type ndjsonSink struct {
	singleResult
	columns []string
}

// Begin implements query.Sink.
func (n *ndjsonSink) Begin(columns []query.Column) error {
	if len(columns) == 0 {
		return nil
	}
	n.columns = distinctNames(columns)
	return n.next()
}

// distinctNames renames duplicate columns as DuckDB does in a subquery (id, id_1), because most
// JSON readers keep only the last of two members with the same name.
func distinctNames(columns []query.Column) []string {
	given := make(map[string]bool, len(columns))
	for _, c := range columns {
		given[c.Name] = true
	}
	names := make([]string, len(columns))
	used := make(map[string]bool, len(columns))
	for i, c := range columns {
		names[i] = c.Name
		for n := 1; used[names[i]]; n++ {
			if next := c.Name + "_" + strconv.Itoa(n); !given[next] {
				names[i] = next
			}
		}
		used[names[i]] = true
	}
	return names
}

// Row implements query.Sink.
func (n *ndjsonSink) Row(values []datum.Value) error {
	n.out.Buf = append(response.AppendObject(n.out.Buf, n.columns, values), '\n')
	return n.out.Spill()
}

func (n *ndjsonSink) Fail(err error) error {
	if !n.out.Started() {
		return err
	}
	w, status := n.out.Describe(err)
	n.out.Buf = append(n.out.Buf, `{"error":`...)
	n.out.Buf = append(n.out.Buf, response.Encode(w)...)
	n.out.Buf = append(n.out.Buf, "}\n"...)
	n.out.End(status)
	return nil
}
