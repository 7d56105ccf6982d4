package http

import (
	"net/http"
	"slices"

	"github.com/labstack/echo/v4"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/internal/sql/datum"
)

// getRowWithColumns is like getRow, but with columns=true the response also contains the column
// types. Clients need them to distinguish a DECIMAL or a DATE from text.
func (s *Server) getRowWithColumns(c echo.Context) error {
	wanted, err := boolParam(queryOf(c).Get("columns"), "columns", false)
	if err != nil {
		return err
	}
	if !wanted {
		return s.getRow(c)
	}
	namespace, table, key, err := splitRowPath(c.Request().URL)
	if err != nil {
		return err
	}
	row, err := s.findRequestedRow(c, namespace, table, key)
	if err != nil {
		return err
	}
	t, err := s.materializer.Catalog().Table(namespace, table)
	if err != nil {
		return err
	}
	columns := []wire.Column{}
	for _, column := range t.Schema().Columns {
		if !column.Hidden && slices.Contains(row.Columns, column.Name) {
			columns = append(columns, wire.Column{Name: column.Name, Type: datum.WireName(column.Type.String())})
		}
	}
	reply := appendRowReply(nil, &row)
	reply = append(append(reply[:len(reply)-1], `,"columns":`...), encode(columns)...)
	s.replyJSON(c, http.StatusOK, append(reply, "}\n"...))
	return nil
}
