package postgres_test

import (
	"bytes"
	"fmt"
	"reflect"
	"strconv"
	"strings"
	"testing"

	"github.com/cockroachdb/datadriven"
	"github.com/jackc/pgx/v5/pgconn"
	"github.com/jackc/pgx/v5/pgproto3"

	"kalamlog.dev/kalam/internal/testkit/pgtest"
	"kalamlog.dev/kalam/internal/testkit/suite"
	"kalamlog.dev/kalam/test/fixture"
)

// TestProtocol sends the messages of testdata/protocol, and expects PostgreSQL's answers.
func TestProtocol(t *testing.T) {
	t.Parallel()
	runProtocol(t, start(t).url())
}

// TestProtocolOfPostgreSQL checks the expected answers. With -rewrite, it records them.
func TestProtocolOfPostgreSQL(t *testing.T) {
	suite.Needs(t, "PostgreSQL")
	t.Parallel()
	runProtocol(t, pgtest.Start(t).URL())
}

func runProtocol(t *testing.T, url string) {
	datadriven.Walk(t, "testdata/protocol", func(t *testing.T, path string) {
		c, err := pgconn.Connect(t.Context(), url)
		noError(t, err)
		defer c.Close(t.Context())
		datadriven.RunTest(t, path, func(t *testing.T, d *datadriven.TestData) (answers string) {
			for line := range strings.SplitSeq(d.Input, "\n") {
				answers += exchange(t, c, line) + "\n"
			}
			return answers
		})
	})
}

// exchange sends a line, and returns the answers up to ReadyForQuery. A line is the text of a Query,
// or ">" and messages of the extended protocol between bars, to which Sync is added. <E4>, <80> and <81>
// stand for these bytes.
func exchange(t *testing.T, c *pgconn.PgConn, line string) string {
	f := c.Frontend()
	line = strings.NewReplacer("<E4>", "\xe4", "<80>", "\x80", "<81>", "\x81").Replace(line)
	if messages, ok := strings.CutPrefix(line, "> "); ok {
		for text := range strings.SplitSeq(messages, " | ") {
			sendMessage(f, strings.Fields(text))
		}
		f.Send(&pgproto3.Sync{})
	} else {
		f.Send(&pgproto3.Query{String: line})
	}
	noError(t, f.Flush())
	var answers []string
	for {
		m, err := c.ReceiveMessage(fixture.Within(t, fixture.Patience))
		noError(t, err)
		if ready, ok := m.(*pgproto3.ReadyForQuery); ok {
			return strings.Join(append(answers, string(ready.TxStatus)), "; ")
		}
		answers = append(answers, showMessage(m))
	}
}

// sendMessage sends "parse NAME SQL", "bind PORTAL NAME VALUE...", "execute PORTAL LIMIT",
// "describe NAME S|P", "close NAME S|P", or the first three as "run SQL". The empty name is "-".
// "copy LINE" is all data of a COPY, "sync -" is Sync, and "binary VALUE" is Bind with binary formats.
func sendMessage(f *pgproto3.Frontend, words []string) {
	switch name := strings.Trim(words[1], "-"); words[0] {
	case "run":
		f.Send(&pgproto3.Parse{Query: strings.Join(words[1:], " ")})
		f.Send(&pgproto3.Bind{})
		f.Send(&pgproto3.Execute{})
	case "copy":
		f.Send(&pgproto3.CopyData{Data: []byte(name + "\n")})
		f.Send(&pgproto3.CopyDone{})
	case "sync":
		f.Send(&pgproto3.Sync{})
	case "binary":
		f.Send(&pgproto3.Bind{ParameterFormatCodes: []int16{1}, Parameters: [][]byte{[]byte(name)}, ResultFormatCodes: []int16{1}})
	case "parse":
		f.Send(&pgproto3.Parse{Name: name, Query: strings.Join(words[2:], " ")})
	case "bind":
		f.Send(&pgproto3.Bind{DestinationPortal: name, PreparedStatement: strings.Trim(words[2], "-"), Parameters: bytes.Fields([]byte(strings.Join(words[3:], " ")))})
	case "execute":
		limit, _ := strconv.Atoi(words[2])
		f.Send(&pgproto3.Execute{Portal: name, MaxRows: uint32(limit)})
	case "describe":
		f.Send(&pgproto3.Describe{Name: name, ObjectType: words[2][0]})
	case "close":
		f.Send(&pgproto3.Close{Name: name, ObjectType: words[2][0]})
	default:
		panic(words[0])
	}
}

func showMessage(m pgproto3.BackendMessage) string {
	switch m := m.(type) {
	case *pgproto3.RowDescription:
		var fields []string
		for _, f := range m.Fields {
			fields = append(fields, fmt.Sprintf("%s:%d/%d", strings.Trim(strconv.Quote(string(f.Name)), `"`), f.DataTypeOID, f.Format))
		}
		return fmt.Sprint(fields)
	case *pgproto3.DataRow:
		return fmt.Sprintf("%q", bytes.Join(m.Values, []byte(",")))
	case *pgproto3.CopyData:
		return fmt.Sprintf("%q", m.Data)
	case *pgproto3.CommandComplete:
		return string(m.CommandTag)
	case *pgproto3.ParameterDescription:
		return fmt.Sprint(m.ParameterOIDs)
	case *pgproto3.ParameterStatus:
		return m.Name + "=" + m.Value
	case *pgproto3.NoticeResponse:
		return m.Severity + " " + m.Code
	case *pgproto3.ErrorResponse:
		if m.TableName != "" {
			return fmt.Sprintf("ERROR %s in %s.%s (%s)", m.Code, m.SchemaName, m.TableName, m.ColumnName+m.ConstraintName)
		}
		if m.Code == "0A000" {
			return "ERROR 0A000 in " + m.Routine
		}
		return strings.TrimSuffix(fmt.Sprintf("ERROR %s at %d", m.Code, m.Position), " at 0")
	}
	return strings.TrimSuffix(reflect.TypeOf(m).Elem().Name(), "Complete")
}
