package sink

import (
	"kalamlog.dev/kalam/internal/sql/datum"
	"kalamlog.dev/kalam/materializer/datafile"
	"kalamlog.dev/kalam/query"
)

// parquetSink writes a Parquet file. The format cannot carry an error, so a response that fails
// midway is aborted, as with CSV.
type parquetSink struct {
	singleResult
	writer *datafile.ResultWriter // nil until a statement returns rows
	types  []datum.Type
	values []datum.Value
}

// Begin implements query.Sink.
func (s *parquetSink) Begin(columns []query.Column) error {
	if len(columns) == 0 {
		return nil
	}
	if err := s.next(); err != nil {
		return err
	}
	described := make([]datafile.ResultColumn, len(columns))
	for i, name := range distinctNames(columns) {
		described[i] = datafile.ResultColumn{Name: name, Type: resultType(columns[i].Type)}
		s.types = append(s.types, described[i].Type)
	}
	s.writer = datafile.NewResultWriter(described, s.out)
	return nil
}

// Row implements query.Sink.
func (s *parquetSink) Row(values []datum.Value) error {
	s.values = s.values[:0]
	for i, v := range values {
		v, err := resultValue(v, s.types[i])
		if err != nil {
			return err
		}
		s.values = append(s.values, v)
	}
	return s.writer.Write(s.values)
}

func (s *parquetSink) Finish() error {
	if s.writer == nil { // a file without columns is still valid
		s.writer = datafile.NewResultWriter(nil, s.out)
	}
	if err := s.writer.Close(); err != nil {
		return err
	}
	return s.singleResult.Finish()
}
