package events

import (
	"bytes"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/tidwall/gjson"

	"kalamlog.dev/kalam/api/wire"
	"kalamlog.dev/kalam/cmd/internal/livetable"
)

// Printer writes an event, at once.
type Printer func(wire.LiveEvent) error

// Print writes the events of a live query until ctx or the query ends. Lost connections and warnings
// are reported on notes. It returns the error that has ended the query, or nil after ctx.
func Print(ctx context.Context, source livetable.Source, write Printer, notes io.Writer) error {
	var columns []wire.Column
	var warnings []string
	lost := false
	for e, err := range source(ctx) {
		switch {
		case err != nil && ctx.Err() != nil:
			return nil
		case err != nil:
			return err
		case e.Event == livetable.Lost:
			if !lost {
				fmt.Fprintf(notes, "kalam: the connection was lost, trying again: %s\n", gjson.GetBytes(e.Data, "message").Str)
			}
			lost = true
			continue
		case lost:
			fmt.Fprintln(notes, "kalam: connected again; the events go on where they were")
			lost = false
		}
		if e.Event == "subscribed" || e.Event == "warnings" {
			warnings = printWarnings(notes, warnings, e)
		}
		if e.Event == "subscribed" {
			var s wire.Subscribed
			if err := json.Unmarshal(e.Data, &s); err != nil {
				return fmt.Errorf("read the columns: %w", err)
			}
			if columns != nil && slices.Equal(columns, s.Columns) {
				continue // of another connection
			}
			columns = s.Columns
		}
		if err := write(e); err != nil {
			return fmt.Errorf("write an event: %w", err)
		}
	}
	return nil
}

// printWarnings reports how the warnings in e differ from the earlier ones, and returns them.
func printWarnings(notes io.Writer, earlier []string, e wire.LiveEvent) (current []string) {
	for _, text := range gjson.GetBytes(e.Data, "warnings").Array() {
		current = append(current, text.Str)
		if !slices.Contains(earlier, text.Str) {
			fmt.Fprintln(notes, "warning:", text.Str)
		}
	}
	if len(current) == 0 && len(earlier) > 0 {
		fmt.Fprintln(notes, "kalam: the warnings no longer apply")
	}
	return current
}

// JSON writes each event as an object with event, position and data, as polls give them.
func JSON(out io.Writer) Printer {
	var line bytes.Buffer
	encoder := json.NewEncoder(&line)
	encoder.SetEscapeHTML(false)
	return func(e wire.LiveEvent) error {
		line.Reset()
		if err := encoder.Encode(e); err != nil {
			return err
		}
		_, err := out.Write(line.Bytes())
		return err
	}
}

var errColumns = errors.New("the table was altered, and CSV has no place for other columns: start again")

// CSV writes a header, and each row and change as a line: the name of the event, then the columns.
// Of an update it has the new row. A reset has no columns.
func CSV(out io.Writer) Printer {
	var columns []wire.Column
	return func(e wire.LiveEvent) error {
		line := []string{e.Event}
		switch e.Event {
		case "subscribed":
			if columns != nil {
				return errColumns
			}
			var s wire.Subscribed
			if err := json.Unmarshal(e.Data, &s); err != nil {
				return err
			}
			columns = s.Columns
			line[0] = "event"
			for _, c := range columns {
				line = append(line, quoted(c.Name))
			}
		case "row", "insert", "delete":
			line = append(line, values(gjson.GetBytes(e.Data, "row"), columns)...)
		case "update":
			line = append(line, values(gjson.GetBytes(e.Data, "new"), columns)...)
		case "reset":
			line = append(line, make([]string, len(columns))...)
		default:
			return nil
		}
		_, err := io.WriteString(out, strings.Join(line, ",")+"\n")
		return err
	}
}

// values returns the fields of a row, as the server's own CSV has them: NULL is empty, an empty text
// is "".
func values(row gjson.Result, columns []wire.Column) []string {
	var all []string
	row.ForEach(func(_, v gjson.Result) bool {
		isJSON := len(all) < len(columns) && strings.HasPrefix(columns[len(all)].Type, "JSON")
		switch {
		case v.Type == gjson.Null:
			all = append(all, "")
		case v.Type == gjson.String && !isJSON:
			all = append(all, quoted(v.Str))
		default:
			all = append(all, quoted(v.Raw))
		}
		return true
	})
	return all
}

func quoted(s string) string {
	if s != "" && !strings.ContainsAny(s, "\",\r\n") {
		return s
	}
	return `"` + strings.ReplaceAll(s, `"`, `""`) + `"`
}
